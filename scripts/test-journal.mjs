// The journal in which a test process records what became of each file. A record is written as soon as its fact is known, so
// that a later crash or hang loses none.
import { appendFileSync, existsSync, readFileSync } from 'node:fs';

/**
 * @typedef {object} FileRecord
 * @property {string} file
 * @property {number} [elapsedMs]
 * @property {boolean} [passed]
 * @property {string} [failure] The message of the first failed assertion.
 * @property {boolean} [hasVerdict] True if a failure may be a verdict on the data; see `isVerdict`.
 * @property {boolean} [lacksTool] True if a test was skipped for lack of a program or a registry.
 */

/** @typedef {Omit<FileRecord, 'file'>} Facts */

const exactComparisons = new Set(['equal', 'same', 'strictSame']);

/** The codes of `node:assert`, and of the errors with which the product reports lost or changed data. */
const verdictCodes = new Set(['ERR_ASSERTION', 'DATA_CORRUPT', 'HISTORY_CHANGED']);

const skipForTool = /^ *(ok .* # SKIP|1\.\.0 #) .*(is not installed|cannot be reached)/m;

/**
 * The runner cannot tell which values are entries, so it treats every wrong value as a verdict on the data. A slow host
 * causes timeouts, errors and exceeded bounds instead.
 *
 * @type {(assertion: string | undefined, diagnosis: { code?: string } | undefined) => boolean}
 */
function isVerdict(assertion, diagnosis) {
  return exactComparisons.has(assertion) || verdictCodes.has(diagnosis?.code);
}

export class Journal {
  /** @type {string | undefined} */
  #path;
  /** @type {FileRecord} The file that is running. */
  #current = { file: '' };
  #startMs = 0;

  /** @param {string | undefined} path */
  constructor(path) {
    this.#path = path;
  }

  /**
   * Records the failures and skips of all tests in this process.
   *
   * @param {typeof import('tap')} tap
   */
  observe({ default: root, TestBase }) {
    const fail = Reflect.get(TestBase.prototype, 'fail');
    /** @type {(message: unknown, hasVerdict: boolean) => void} */
    const onFailure = (message, hasVerdict) =>
      this.#add({
        failure: this.#current.failure ?? (typeof message === 'string' ? message : 'failed'),
        hasVerdict: hasVerdict || this.#current.hasVerdict,
      });
    // Every failed assertion and every thrown error passes through this method.
    TestBase.prototype.fail = function (...args) {
      // Tap reports the location of the caller of this function, unless another assertion has called it.
      this.currentAssert = Reflect.get(this, 'fail');
      onFailure(args[0], isVerdict(this.currentAssert.name, args[1]));
      return fail.apply(this, args);
    };
    root.on('data', (text) => {
      if (skipForTool.test(text)) this.#add({ lacksTool: true });
    });
  }

  /** @param {string} file */
  start(file) {
    this.#current = { file };
    this.#startMs = performance.now();
    this.#add({});
  }

  /** @type {(passed: boolean) => FileRecord} */
  end(passed) {
    this.#add({ passed, elapsedMs: Math.round(performance.now() - this.#startMs) });
    return this.#current;
  }

  /** @param {Facts} facts */
  #add(facts) {
    Object.assign(this.#current, facts);
    if (this.#path !== undefined) appendFileSync(this.#path, `${JSON.stringify(this.#current)}\n`);
  }
}

/**
 * The last record of each file that has started.
 *
 * @type {(path: string) => FileRecord[]}
 */
export function readJournal(path) {
  if (!existsSync(path)) return [];
  const lines = readFileSync(path, 'utf8').split('\n').filter(Boolean);
  const records = lines.map((line) => JSON.parse(line));
  return [...new Map(records.map((record) => [record.file, record])).values()];
}
