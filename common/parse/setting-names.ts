/**
 * The names of the LOGLOG_* variables, and the detection of misspelled ones. A process that ignored one would use another
 * cluster, or lack a safeguard. A false alarm stops an application, so the rules are narrow: applications have LOGLOG_*
 * variables of their own, and Kubernetes injects some for each service whose name starts with `loglog`.
 */
import { LogLogError } from '../../proto/errors.js';
import { keyOf, settingRows } from '../settings/table.js';
import { kubernetesVariable } from '../variable-names.js';

/** The settings of all commands and of `open`, named like their flags. */
export const settingNames: readonly string[] = [
  ...settingRows.flatMap(([, row]) => keyOf(row) || []),
  ...['config', 'secret', 'secret-file'],
];

/** The settings with which a client authenticates. The secret has no flag, which the process list would show. */
export const credentialSettings: readonly string[] = [
  'token',
  'secret',
  'secret-file',
  'tls-ca',
  'tls-cert',
  'tls-key',
  'tls-server-name',
];

/** Words that users add to the name of a setting, as in LOGLOG_ACCESS_FILE. */
const suffixes: readonly (readonly [settings: RegExp, suffix: RegExp])[] = [
  [/^(access|config|secret|token|tls-(ca|cert|key))$/, /^(file|path)$/],
  [/^(archive|data)$/, /^(dir|directory|path)$/],
  [/^(archive|cluster|join|peers)$/, /^(ur[il]s?|addr|address(es)?|hosts)$/],
  [/retain-age$/, /^(ms|seconds|days)$/],
];

/** Names that other systems have for a setting, in lower case and without separators. `directory` is the option of `open`. */
const synonyms: Readonly<Record<string, RegExp>> = {
  cluster: /^(server|service)?(ur[il]|dsn|addr|address|endpoint|host|server|broker)(e?s)?$/,
  peers: /^(nodes|members)$/,
  data: /^(dir|directory)$/,
  archive: /^(s3|archive)?bucket$|^s3url$/,
  secret: /^(cluster|shared)secret$|^secretkey$|^password$/,
  id: /^nodeid$/,
};

/** `node --env-file` makes the mark part of the first name. */
const byteOrderMark = '\uFEFF';

/** In a shorter name, another or an extra letter often makes another word, such as DATE, HTTPS or PID. */
const longNameLengthMin = 5;

export function variableName(setting: string): string {
  return `LOGLOG_${setting.toUpperCase().replaceAll('-', '_')}`;
}

/**
 * Throws CONFIG_INVALID if a variable resembles one of the `settings` that this process reads, and that setting is not set.
 * `valueOf` returns what a flag, option or file has set, because a program may pass a variable of its own there.
 */
export function checkSpelling(
  variables: NodeJS.ProcessEnv,
  settings: readonly string[],
  valueOf: (setting: string) => unknown,
): void {
  const isSet = (setting: string, text: string): boolean => {
    const sources = setting.startsWith('secret') ? ['secret', 'secret-file'] : [setting];
    const value =
      sources.map((each) => variables[variableName(each)]?.trim()).find(Boolean) ??
      valueOf(setting);
    // Images and programs have a default directory, which the variable was meant to override.
    if (setting === 'data') return typeof value === 'string' && value.includes(text.trim());
    return value !== undefined;
  };
  for (const name of Object.keys(variables)) {
    // A leading underscore or other sign is a way to switch a variable off. `\s` includes the byte order mark.
    if (!/^\s*loglog/i.test(name)) continue;
    const [spelling, text = ''] = [lettersOf(name).slice('loglog'.length), variables[name]];
    if (text.trim() === '' || kubernetesVariable.test(name)) continue;
    if (settingNames.some((setting) => variableName(setting) === name)) continue;
    const meant = settings.filter((setting) => resembles(spelling, setting));
    const isPassedOn = !name.startsWith(byteOrderMark) && meant.some((each) => isSet(each, text));
    if (meant.length > 0 && !isPassedOn)
      throw misspelled(name, meant.map(variableName).join(' or '));
  }
}

/** Drops case, separators and a byte order mark. */
function lettersOf(name: string): string {
  return name.toLowerCase().replace(/[^a-z\d]/g, '');
}

function resembles(spelling: string, setting: string): boolean {
  // LOGLOG_STREAM is the natural name for the stream of an application.
  if (spelling === 'stream') return false;
  if (synonyms[setting]?.test(spelling)) return true;
  const name = lettersOf(setting);
  const rest = spelling.startsWith(name) ? spelling.slice(name.length) : undefined;
  if (rest === undefined) return isTypo(spelling, name);
  const isSuffix = suffixes.some(([names, suffix]) => names.test(setting) && suffix.test(rest));
  // A number distinguishes the application's own variables, as in LOGLOG_CLUSTER2.
  return rest === '' || isSuffix || (!/\d/.test(rest) && isTypo(spelling, name));
}

/** Whether one letter is missing, doubled or swapped with the next; in a long name, also wrong or extra. */
function isTypo(spelling: string, name: string): boolean {
  let common = 0;
  while (common < name.length && spelling[common] === name[common]) common += 1;
  const [given, wanted] = [spelling.slice(common), name.slice(common)];
  const isLong = name.length >= longNameLengthMin;
  const isMissing = given === wanted.slice(1);
  const isSwapped = given === wanted.charAt(1) + wanted.charAt(0) + wanted.slice(2);
  const isExtra = given.slice(1) === wanted && (isLong || given[0] === name[common - 1]);
  const isWrong = isLong && given.slice(1) === wanted.slice(1);
  return isMissing || isSwapped || isExtra || isWrong;
}

/** The message omits the value, which may be a secret. */
function misspelled(name: string, meant: string): LogLogError {
  const message = name.startsWith(byteOrderMark)
    ? `a byte order mark precedes the variable ${name.slice(1)}, so it has no effect; save its file as UTF-8 without one`
    : `the variable ${JSON.stringify(name)} is not a setting; did you mean ${meant}? If it belongs to your application, rename it so that it does not start with LOGLOG`;
  return new LogLogError('CONFIG_INVALID', message);
}
