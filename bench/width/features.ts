/** The rows of the benchmark, by name. */
import type { Feature } from './feature.js';
import { logFeatures } from './log-features.js';
import { recordFeatures } from './record-features.js';
import { streamFeatures } from './stream-features.js';

export const features: Readonly<Record<string, Feature>> = {
  ...logFeatures,
  ...recordFeatures,
  ...streamFeatures,
};
