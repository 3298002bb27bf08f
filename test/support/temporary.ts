import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Test } from 'tap';

/** Removed at the end of the test, after `stop` has ended what uses it. */
export async function temporaryDirectory(
  t: Pick<Test, 'teardown'>,
  stop: () => Promise<unknown> = async () => undefined,
): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'loglog-test-'));
  t.teardown(async () => {
    await stop();
    await rm(directory, { recursive: true, force: true });
  });
  return directory;
}
