import { AsyncResource } from 'node:async_hooks';

/**
 * For a function that a queue calls later, beside those of other callers. It then sees the `AsyncLocalStorage` stores of its
 * own caller, such as the current user. `AsyncResource.bind` does the same at a higher cost.
 */
export function inCallerContext<Argument, Result>(
  work: (argument: Argument) => Result,
): (argument: Argument) => Result {
  const caller = new AsyncResource('LogLogCallback');
  return (argument) => caller.runInAsyncScope(work, undefined, argument);
}
