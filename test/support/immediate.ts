/** Whether a promise settles without a turn of the event loop, and so without a message from another thread. */
export async function isImmediate(promise: Promise<unknown>): Promise<boolean> {
  let hasSettled = false;
  const note = (): void => void (hasSettled = true);
  promise.then(note, note);
  for (let count = 0; count < 3; count += 1) await Promise.resolve();
  return hasSettled;
}
