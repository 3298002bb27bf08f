/** The new simulation seeds that every run of CI includes. */
import { seeds } from '../harness/seeds.js';
import { testSeeds } from './seed-tests.js';

/** Skips the seeds of sim.slow.ts. */
const fresh = (count: number): number[] => seeds(count, count).map((seed) => seed + 1000);

testSeeds('survive', fresh(8));
testSeeds('halt', fresh(4));
