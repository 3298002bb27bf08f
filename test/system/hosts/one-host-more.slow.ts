/** The second half of the seeds of one-host.slow.ts. */
import t from 'tap';
import { skipFileAtQuickSize } from '../../support/sizes.js';
import { drawnMistakes, testMistakes } from './make-mistakes.js';

skipFileAtQuickSize(t);
testMistakes(t, drawnMistakes('second'));
