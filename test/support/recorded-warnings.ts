import type { Logger } from '../../common/logger.js';
import { quiet } from '../../common/logger.js';

/** A logger, and a function that returns the fields of its warnings whose message matches. */
export function recordedWarnings(): { logger: Logger; warnings: (pattern: RegExp) => object[] } {
  const all: { fields: object; message: string }[] = [];
  return {
    logger: { ...quiet, warn: (fields, message) => void all.push({ fields, message }) },
    warnings: (pattern) =>
      all.filter(({ message }) => pattern.test(message)).map(({ fields }) => fields),
  };
}
