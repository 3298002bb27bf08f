// Reduces tap's output to the result of each process, the failures with their diagnoses, the skips and the totals.

/** These fields of a diagnosis repeat the stack or the command. */
const omittedField = /^ *(at|source|stdio|cwd|externalID|command|args|jobId):/;

/** Every run at quick size has these skips. */
const expectedSkip = /runs only at full size/;

/**
 * Returns the function that takes each line of TAP.
 *
 * @type {(print: (line: string) => void) => (line: string) => void}
 */
export function summarizer(print) {
  /** @type {'passing' | 'failed' | 'diagnosis'} */
  let state = 'passing';
  let [fieldIndent, isOmitted] = [0, false];
  return (line) => {
    const indent = line.search(/\S/);
    if (state === 'diagnosis') {
      if (indent === fieldIndent) isOmitted = omittedField.test(line);
      if (indent === fieldIndent && line.trim() === '...') state = 'passing';
      else if (!isOmitted) print(line);
    } else if (state === 'failed' && line.trim() === '---') {
      [state, fieldIndent] = ['diagnosis', indent];
    } else {
      state = /^ *not ok\b/.test(line) ? 'failed' : 'passing';
      const isSkip = /^ *ok .* # SKIP/.test(line) && !expectedSkip.test(line);
      if (state === 'failed' || isSkip || /^(ok |Bail out!|# \{ total)/.test(line))
        print(shortened(line));
    }
  };
}

/** @param {string} line */
function shortened(line) {
  return line
    .replace(/\.tap\S+?[\\/]\d{3}-(\S+)\.mjs/, '$1')
    .replace(/# time=([\d.]+)ms$/, (_, ms) => `(${Math.round(ms / 1000)} s)`);
}
