import { mkdtemp, rm, writeFile } from 'node:fs/promises';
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

/** An empty directory could be the mount point of a missing volume, so no file archive begins in one. */
export async function archiveDirectory(t: Pick<Test, 'teardown'>): Promise<string> {
  const directory = await temporaryDirectory(t);
  await writeFile(join(directory, '.keep'), '');
  return directory;
}
