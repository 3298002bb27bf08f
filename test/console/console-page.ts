/** A page of the console in Chromium. */
import type { Browser, Locator, Page, ViewportSize } from 'playwright-core';
import type { Test } from 'tap';
import { launchBrowser } from '../support/browser.js';
import { Printed, resultOf, Shell } from '../cli/shell.js';
import { until } from '../support/embedded-cluster.js';

export const timeoutMs = 90_000;
export const markup = '<script>document.title = "run"</script><img src="x">';

const desktop = { width: 1280, height: 720 };
const phone = { width: 375, height: 667 };

interface OpenPage {
  readonly page: Page;
  /** Exceptions, violations of the content security policy, and requests outside the console. */
  readonly errors: string[];
  /** What the server has sent over the WebSocket, with its base64 decoded. */
  readonly received: () => string;
}

export async function openPage(t: Test, url: string): Promise<OpenPage> {
  return openIn(await launchBrowser(t), url, desktop);
}

async function openIn(browser: Browser, url: string, viewport: ViewportSize): Promise<OpenPage> {
  const page = await (await browser.newContext({ viewport })).newPage();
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

/** Runs `loglog console` until the end of the test, and returns its URL. */
export async function serveConsole(t: Test, ...flags: string[]): Promise<string> {
  const served = new Shell().start(['console', ...flags]);
  const ended = resultOf(served);
  t.teardown(async () => {
    served.kill('SIGTERM');
    await ended;
  });
  const [, url = ''] = await new Printed(served).match(/^the console is at (\S+)$/);
  return url;
}

/** The console on a desktop and on a phone. Both take each step concurrently, so their waits overlap. */
export class Screens {
  readonly #url: string;
  readonly #opened: readonly OpenPage[];

  static async open(t: Test, url: string): Promise<Screens> {
    const browser = await launchBrowser(t);
    const opening = [desktop, phone].map((viewport) => openIn(browser, url, viewport));
    return new Screens(url, await Promise.all(opening));
  }

  private constructor(url: string, opened: readonly OpenPage[]) {
    this.#url = url;
    this.#opened = opened;
  }

  get errors(): string[] {
    return this.#opened.flatMap(({ errors }) => errors);
  }

  async each(step: (page: Page) => Promise<unknown>): Promise<void> {
    await Promise.all(this.#opened.map(({ page }) => step(page)));
  }

  /** Opens a view, such as `log?name=orders`, without any state of the previous one. */
  visit(view: string, step?: (page: Page) => Promise<unknown>): Promise<void> {
    return this.each(async (page) => {
      await page.goto(`${this.#url}#/none`);
      await page.getByText('Page not found').waitFor();
      await page.goto(`${this.#url}#/${view}`);
      await step?.(page);
    });
  }

  /** Opens each view in a further tab of each screen. */
  openTabs(views: readonly string[]): Promise<Page[]> {
    const openTab = async ({ page }: OpenPage, view: string): Promise<Page> => {
      const tab = await page.context().newPage();
      await tab.goto(`${this.#url}#/${view}`);
      return tab;
    };
    return Promise.all(this.#opened.flatMap((each) => views.map((view) => openTab(each, view))));
  }

  /** Waits until both pages show the text below the header. */
  untilText(text: string | RegExp): Promise<void> {
    return this.each((page) => page.locator('main').getByText(text).first().waitFor());
  }
}

/** The tests are compiled without the types of the DOM. */
interface DomElement {
  readonly ownerDocument: { elementFromPoint(x: number, y: number): DomElement | null };
  getBoundingClientRect(): Record<'left' | 'top' | 'width' | 'height', number>;
  closest(selector: string): DomElement | null;
  contains(other: DomElement | null): boolean;
}

/** Waits until the start of the element is inside the window, and neither covered nor scrolled out of its list. */
export function untilInView(locator: Locator): Promise<void> {
  const isInView = (element: DomElement): boolean => {
    const { left, top, width, height } = element.getBoundingClientRect();
    const hit = element.ownerDocument.elementFromPoint(left + 4, top + Math.min(height / 2, 20));
    return width > 0 && (element.closest('tr') ?? element).contains(hit);
  };
  return until(`${String(locator)} in view`, () => locator.evaluate(isInView), timeoutMs);
}
