/** Stream offsets do not identify the lineage, so only the operator can keep readers from resuming at a lost one. */
import { warn } from './output.js';

export function warnOfStreamOffsets(): void {
  warn(
    'stream offsets that were saved outside LogLog can now skip messages; restart those readers from offset -1',
  );
}
