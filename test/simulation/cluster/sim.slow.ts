/**
 * Clusters under all faults at once: whatever happens, nodes and clients are told the truth, and go
 * on when it is over. `npm run sim -- --seed 42` shows one of them with its story.
 */
import { seeds } from '../../support/seeds.js';
import { testSeeds } from './seed-tests.js';

/** The session request of a killed producer arrives after that of its successor. */
const delayedSessionSeed = 659_592_223;

/** A removed node has corruption in a segment that the members have evicted since. */
const evictedCorruptionSeed = 217_475_886;

/** Such a node truncates its log again before its new incarnation has been admitted. */
const unadmittedCorruptionSeed = 186_371_201;

// A seed takes two to three seconds of CPU time.
testSeeds('survive', [delayedSessionSeed, unadmittedCorruptionSeed, ...seeds(1, 38)]);
testSeeds('halt', [evictedCorruptionSeed, ...seeds(1, 19)]);
