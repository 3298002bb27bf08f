/** The LOGLOG_* environment variables: their names, and warnings about misspelled ones. */
import { Command, CommanderError } from 'commander';
import { parseProviderVariable } from '../../common/parse/provider-variables.js';
import { kubernetesVariable } from '../../common/variable-names.js';

const prefix = 'LOGLOG_';

/** Settings of client commands that can be set through a variable. The secret has no flag, which the process list would show. */
export const clientSettings = [
  'cluster',
  'token',
  'secret',
  'secret-file',
  'tls-ca',
  'tls-cert',
  'tls-key',
  'tls-server-name',
];

export function variableName(setting: string): string {
  return prefix + setting.toUpperCase().replaceAll('-', '_');
}

/** Container manifests and env files use an empty value to leave a setting unset. */
export function unsetBlankVariables(variables: NodeJS.ProcessEnv): void {
  for (const [name, value = ''] of Object.entries(variables)) {
    if (name.startsWith(prefix) && value.trim() === '') delete variables[name];
  }
}

export interface UnknownVariable {
  /** The settings that it resembles. */
  readonly similar: readonly string[];
  /** Omits the value, which may be a secret. */
  readonly warning: string;
}

export function unknownVariables(
  variables: NodeJS.ProcessEnv,
  settings: readonly string[],
): UnknownVariable[] {
  const known = new Set(settings.map(variableName));
  return Object.keys(variables)
    .filter((name) => name.startsWith(prefix) && !known.has(name) && !kubernetesVariable.test(name))
    .filter((name) => parseProviderVariable(name) === undefined)
    .map((name) => {
      const setting = name.slice(prefix.length).toLowerCase().replaceAll('_', '-');
      const similar = similarNames(setting, settings);
      const hint =
        similar.length === 0 ? '' : `; did you mean ${similar.map(variableName).join(' or ')}?`;
      return { similar, warning: `ignoring unknown environment variable ${name}${hint}` };
    });
}

/** Uses Commander's spelling suggestions, which it only exposes through its error message. */
export function similarNames(name: string, names: readonly string[]): string[] {
  if (names.includes(name)) return [name];
  const command = new Command()
    .helpOption(false)
    .exitOverride()
    .configureOutput({ outputError: () => undefined });
  for (const each of new Set(names)) command.option(`--${each}`);
  try {
    command.parse([`--${name}`], { from: 'user' });
    return [];
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    const [, similar = ''] = /\(Did you mean (.*)\?\)/.exec(error.message) ?? [];
    return similar.match(/(?<=--)[\w-]+/g) ?? [];
  }
}
