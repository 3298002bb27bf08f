/**
 * Removes credentials from error messages. A message quotes the invalid value, which is a credential whenever one was
 * passed in the wrong place, so credentials are recognized by their form.
 */

/** The group of each pattern is the label of the credential, which stays. */
const credentials: readonly RegExp[] = [
  // A private key in PEM, even with damaged line breaks; PEM in base64; and a key without its PEM boundaries.
  /()-*BEGIN[ A-Z]*PRIVATE KEY-*(?:[\w+/=\s\\]*-+END[ A-Z]*-*|[\w+/=\s\\]*)/g,
  /()\b(?:LS0tLS1CRUdJTi|MI[GHIJ]|MHcCAQ|MC4CAQ)[\w+/]{24}(?:[\w+/=]|(?:\s|\\[nr])+(?=[\w+/=]{16}))*/g,
  // A JSON web token.
  /()\beyJ[\w-]+\.[\w.-]*/g,
  // A cluster's secret, also with a few digits missing. The name of a Docker volume has the same form, and so
  // have the directory of a shard's store and a cluster's ID, which follows the word cluster or, in an archive, precedes a lineage.
  /()(?<![\da-f]|(?:volumes|shards)[/\\]| cluster )[\da-f]{48,}(?![\da-f]|[/\\]\d)/gi,
  // Any value that is labeled as a credential, as when two variables were written on one line.
  /((?:secret|token|password)[\w-]*=["']?)[^\s"'&]+/gi,
  /(["']Bearer )[^\s"']+/g,
  // The user and password of an address.
  /(:\/\/)[^\s/"']+(?=@)/g,
  /(["'])[^\s/"':]+:[^\s/"']+(?=@)/g,
];

/** The output of `loglog token` has 43 of these characters. */
const longWord = /[\w-]{43,}/g;

/** A random token has fewer letters of either case with a probability of about one in a million. */
const lettersOfEachCaseMin = 4;

/** The patterns would overflow the stack on megabytes of text. */
const messageLengthMax = 2 ** 18;

export function maskSecrets(message: string): string {
  return credentials
    .reduce((text, pattern) => text.replace(pattern, '$1***'), shortened(message))
    .replace(longWord, (word) => (isRandom(word) ? '***' : word));
}

/** It cuts at a space, because a part of a credential would not be recognized. */
function shortened(message: string): string {
  if (message.length <= messageLengthMax) return message;
  return `${message.slice(0, message.lastIndexOf(' ', messageLengthMax) + 1)}…`;
}

function isRandom(word: string): boolean {
  return [/[a-z]/g, /[A-Z]/g].every(
    (letters) => (word.match(letters)?.length ?? 0) >= lettersOfEachCaseMin,
  );
}
