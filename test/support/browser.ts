/** The system's Chromium, for tests that need a real browser. */
import { createHash, X509Certificate } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { Browser } from 'playwright-core';
import { chromium } from 'playwright-core';
import type { Test } from 'tap';

/** The path of the first of `names` that is installed. Debian puts servers in /usr/sbin. */
export function findProgram(...names: string[]): string | undefined {
  return [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin']
    .flatMap((directory) => names.map((name) => join(directory, name)))
    .find((path) => existsSync(path));
}

const executablePath = findProgram('chromium', 'chromium-browser', 'google-chrome');

/** For the `skip` option of a test. */
export const withoutBrowser = executablePath === undefined && 'Chromium is not installed';

/** The browser trusts servers whose chain includes the certificate in the PEM file `trusted`. */
export async function launchBrowser(t: Pick<Test, 'teardown'>, trusted?: string): Promise<Browser> {
  const args =
    trusted === undefined ? [] : [`--ignore-certificate-errors-spki-list=${keyHash(trusted)}`];
  const browser = await chromium.launch({
    args,
    ...(executablePath !== undefined && { executablePath }),
  });
  t.teardown(() => browser.close());
  return browser;
}

function keyHash(file: string): string {
  const key = new X509Certificate(readFileSync(file)).publicKey.export({
    type: 'spki',
    format: 'der',
  });
  return createHash('sha256').update(key).digest('base64');
}
