/**
 * What files say now: certificates and rights are renewed while the process runs. As long as their new content is
 * wrong, or only half of it has been written, the last good content counts.
 */
import { statSync } from 'node:fs';
import type { Logger } from './logger.js';

export class LiveFiles<Content> {
  readonly #paths: readonly string[];
  readonly #read: () => Content;
  readonly #logger: Logger;
  #version: string;
  #content: Content;
  /** Version of the files that last failed to load, so that each failure is logged once. */
  #failedVersion: string | undefined;

  /** Throws what `read` throws. */
  constructor(paths: readonly string[], read: () => Content, logger: Logger) {
    this.#paths = paths;
    this.#read = read;
    this.#logger = logger;
    this.#version = this.#currentVersion();
    this.#content = read();
  }

  /** As of the last call of `refresh`. */
  get content(): Content {
    return this.#content;
  }

  /** Identifies the files that `content` was read from. */
  get version(): string {
    return this.#version;
  }

  /**
   * Reads the files if they have changed, and never throws. Returns true only to the first caller that sees a
   * change: code that shares an instance must compare `content` instead.
   */
  refresh(): boolean {
    const version = this.#currentVersion();
    if (version === this.#version) return false;
    try {
      this.#content = this.#read();
    } catch (error) {
      // The next call retries: the cause may be transient, such as a lack of file descriptors.
      if (version === this.#failedVersion) return false;
      this.#failedVersion = version;
      const reason = error instanceof Error ? error.message : String(error);
      this.#logger.warn(
        { files: this.#paths, reason },
        'cannot reload the changed files; keeping the last valid version',
      );
      return false;
    }
    this.#version = version;
    this.#failedVersion = undefined;
    this.#logger.info({ files: this.#paths }, 'reloaded files');
    return true;
  }

  #currentVersion(): string {
    return this.#paths.map(versionOf).join(', ');
  }
}

/** Uses ctime as well, because `cp -p` and similar tools preserve mtime. */
function versionOf(path: string): string {
  try {
    const { ino, size, mtimeNs, ctimeNs } = statSync(path, { bigint: true });
    return `${ino} ${size} ${mtimeNs} ${ctimeNs}`;
  } catch (error) {
    return String((error as NodeJS.ErrnoException).code);
  }
}
