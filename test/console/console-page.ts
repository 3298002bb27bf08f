/** A page of the console in Chromium. */
import type { Page } from 'playwright-core';
import type { Test } from 'tap';
import { launchBrowser } from '../support/browser.js';

export const timeoutMs = 90_000;
export const markup = '<script>document.title = "run"</script><img src="x">';

interface OpenPage {
  readonly page: Page;
  /** Exceptions, violations of the content security policy, and requests outside the console. */
  readonly errors: string[];
  /** What the server has sent over the WebSocket, with its base64 decoded. */
  readonly received: () => string;
}

export async function openPage(t: Test, url: string): Promise<OpenPage> {
  const page = await (await (await launchBrowser(t)).newContext()).newPage();
  const errors: string[] = [];
  page.context().setDefaultTimeout(timeoutMs);
  page.on('pageerror', ({ message }) => errors.push(message));
  page.on('console', (message) => {
    if (/Content.Security.Policy|Trusted/.test(message.text())) errors.push(message.text());
  });
  page.context().on('request', (request) => {
    if (!request.url().startsWith(url)) errors.push(request.url());
  });
  let frames = '';
  page.on('websocket', (socket) =>
    socket.on('framereceived', ({ payload }) => (frames += payload)),
  );
  await page.goto(url);
  const received = (): string =>
    frames.replaceAll(/"(?:data|preview)":"([^"]*)"/g, (_, base64: string) => atob(base64));
  return { page, errors, received };
}
