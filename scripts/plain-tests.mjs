/**
 * The test runner makes every test watch which modules it loads. That takes a thread and half a second for each file, and
 * nobody asks for the result. This is loaded before the runner's own part (run-tap.mjs).
 */
import asyncHooks from 'node:async_hooks';
import module from 'node:module';

module.register = () => undefined;
// Since Node.js 24.13, the runner uses this instead.
if ('registerHooks' in module) module.registerHooks = () => undefined;

// tap also hooks every promise, to attribute an uncaught error to its subtest. That slows simulations severely.
// Without the hook such an error still fails its file; run the file directly to see the subtest.
const { createHook } = asyncHooks;
asyncHooks.createHook = () => createHook({});
module.syncBuiltinESMExports();
