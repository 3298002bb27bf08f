/** The LOGLOG_* environment variables: blank and unknown ones. */
import { Command, CommanderError } from 'commander';
import { parseProviderVariable } from '../../common/parse/provider-variables.js';
import { settingNames, variableName } from '../../common/parse/setting-names.js';
import { kubernetesVariable } from '../../common/variable-names.js';

export { variableName };

const prefix = 'LOGLOG_';

/** Container manifests and env files use an empty value to leave a setting unset. */
export function unsetBlankVariables(variables: NodeJS.ProcessEnv): void {
  for (const [name, value = ''] of Object.entries(variables)) {
    if (name.startsWith(prefix) && value.trim() === '') delete variables[name];
  }
}

/** The LOGLOG_* variables that no command reads, except those that Kubernetes injects. */
export function unknownVariables(variables: NodeJS.ProcessEnv): string[] {
  const known = new Set(settingNames.map(variableName));
  return Object.keys(variables)
    .filter((name) => name.startsWith(prefix) && !known.has(name) && !kubernetesVariable.test(name))
    .filter((name) => parseProviderVariable(name) === undefined);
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
