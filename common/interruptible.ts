/** An async generator queues `return` behind a pending `next`, which for an idle live reader may never settle. */

/** Sets the function that makes the generator's pending `next` settle. */
export type OnInterrupt = (interrupt: () => void) => void;

/** Returns the generator of `start`, whose `return` and `throw` interrupt a pending `next` first. */
export function interruptible<Item>(
  start: (onInterrupt: OnInterrupt) => AsyncGenerator<Item, void>,
): AsyncGenerator<Item, void> {
  let interrupt: (() => void) | undefined;
  const generator = start((given) => (interrupt = given));
  const [finish, fail] = [generator.return.bind(generator), generator.throw.bind(generator)];
  // The request comes first, so that a generator which is suspended at a `yield` receives it unchanged.
  const interrupting = <Result>(request: Result): Result => {
    interrupt?.();
    return request;
  };
  generator.return = (value) => interrupting(finish(value));
  generator.throw = (error: unknown) => interrupting(fail(error));
  return generator;
}
