/**
 * Gives some archive URLs their own endpoint and credentials, so that a node can reach two providers at once. The URL
 * itself stays as it is: the log records it, and every release must be able to parse it.
 */
import { parseArchiveUrl } from '../../../common/parse/archive-url.js';
import {
  parseProviderVariable,
  providerVariable,
} from '../../../common/parse/provider-variables.js';
import { LogLogError } from '../../../proto/errors.js';

export type Variables = Readonly<Record<string, string | undefined>>;

/** The name of the provider whose URL is the longest that contains `url`, if any. Throws CONFIG_INVALID. */
export function providerOf(url: string, variables: Variables): string | undefined {
  const providers = new Map<string, string>();
  for (const variable of Object.keys(variables)) {
    const name = parseProviderVariable(variable);
    if (name === undefined || readVariable(variables, variable) === undefined) continue;
    const scope = scopeOf(name, variables);
    const other = providers.get(scope) ?? name;
    if (other !== name) {
      const both = [other, name].map((each) => providerVariable(each, 'URL')).join(' and ');
      throw new LogLogError('CONFIG_INVALID', `${both} must differ; use another bucket or prefix`);
    }
    providers.set(scope, name);
  }
  const scopes = [...providers.keys()].filter((scope) => `${url}/`.startsWith(`${scope}/`));
  return providers.get(scopes.toSorted().at(-1) ?? '');
}

/** Values from secret files often end with a newline. An empty variable counts as unset. */
export function readVariable(variables: Variables, name: string): string | undefined {
  return variables[name]?.trim() || undefined;
}

function scopeOf(provider: string, variables: Variables): string {
  const variable = providerVariable(provider, 'URL');
  const text = readVariable(variables, variable) ?? '';
  const reason = `${variable} must be the s3://bucket/prefix that the other variables of ${provider} apply to`;
  if (!/^s3:/i.test(text)) throw new LogLogError('CONFIG_INVALID', reason);
  try {
    return parseArchiveUrl(text).url;
  } catch (cause) {
    throw new LogLogError('CONFIG_INVALID', reason, { cause });
  }
}
