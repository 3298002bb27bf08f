import { readText } from './repository.js';

/** The files that the gate of `.ci/run` runs on real processes. */
export const gateFiles: readonly string[] = readText('.ci/gate.txt').match(/^test\/.*/gm) ?? [];
