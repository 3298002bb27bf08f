import { mainFile } from '../../cli/serve/local-cluster.js';

/**
 * The entry point of `loglog`. At quick size, the runner provides a bundle of the same code, which starts faster
 * (scripts/bundle-cli.mjs). The full size, `loglog dev` and the tests of the packed package run the modules as shipped.
 */
export const loglogProgram = process.env['TEST_PROGRAM'] ?? mainFile;
