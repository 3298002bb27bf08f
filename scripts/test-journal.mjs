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

/** @typedef {{ code?: string, cause?: unknown, errors?: unknown[], diff?: string }} Diagnosis An error, or tap's facts about a failure. */

/**
 * The runner cannot tell which values are entries, so it treats every wrong value as a verdict on the data, and so every
 * call that should have been refused. A slow host causes timeouts, errors and exceeded bounds instead.
 *
 * @type {(assertion: string, message: unknown, diagnosis: Diagnosis | undefined) => boolean}
 */
function isVerdict(assertion, message, diagnosis) {
  // Tap loses the name of a concurrent `rejects`. A diff means that the call was refused with another error.
  const expectsError = /^(rejects|throws)$/.test(assertion) || message === 'expected to reject';
  if (expectsError && diagnosis?.diff === undefined) return true;
  return exactComparisons.has(assertion) || hasVerdictCode(diagnosis);
}

/** @param {unknown} error */
function hasVerdictCode(error) {
  /** @type {Set<Diagnosis>} */
  const errors = new Set([Object(error)]);
  for (const { code, cause, errors: inner } of errors) {
    if (verdictCodes.has(code)) return true;
    for (const each of [cause, inner].flat()) if (each instanceof Object) errors.add(each);
  }
  return false;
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
      onFailure(args[0], isVerdict(this.currentAssert.name, args[0], args[1]));
      return fail.apply(this, args);
    };
    process.on('uncaughtExceptionMonitor', (error) =>
      onFailure(error?.message, hasVerdictCode(error)),
    );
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
