/** The file of `access`: which clients there are, how they prove it, and what each may do. */
import { readFileSync } from 'node:fs';
import { isPair, visit } from 'yaml';
import type { OptionTypes } from '../../common/option-types.js';
import { checkOptions, optionTypes, shown } from '../../common/option-types.js';
import { parseSizeBytes } from '../../common/parse/size.js';
import type { YamlFile } from '../../common/parse/yaml-file.js';
import { parseYamlFile } from '../../common/parse/yaml-file.js';
import { LogLogError } from '../../proto/errors.js';
import type { AccessRules, ClientLimits, ClientRules, JwtRules } from './client-rules.js';
import {
  defaultLog,
  everyLog,
  isLogPattern,
  isRight,
  prefixAdvice,
  rights,
} from './client-rules.js';

interface FileShape {
  readonly clients?: object;
  readonly jwt?: JwtRules;
}

interface ClientShape {
  readonly rights: readonly unknown[];
  readonly tokens?: readonly unknown[];
  readonly streams?: readonly unknown[];
  readonly logs?: readonly unknown[];
  readonly limits?: object;
}

const list = { what: 'a list', accepts: Array.isArray };

const fileTypes: OptionTypes<FileShape> = {
  clients: optionTypes.object,
  jwt: optionTypes.object,
};
const clientTypes: OptionTypes<ClientShape> = {
  rights: list,
  tokens: list,
  streams: list,
  logs: list,
  limits: optionTypes.object,
};
const jwtTypes: OptionTypes<JwtRules> = {
  keys: optionTypes.text,
  issuer: optionTypes.text,
  audience: optionTypes.text,
};

/** By their names in the file. */
const limitNames = {
  connections: 'connections',
  streams: 'streams',
  'bytes-per-second': 'bytesPerSecond',
  'appends-per-second': 'appendsPerSecond',
} as const satisfies Record<string, keyof ClientLimits>;
type LimitName = keyof typeof limitNames;

const limit = { what: 'a number above 0', accepts: (value: unknown) => Number(value) > 0 };

const byteLimit = {
  what: 'a size above 0, such as 1MB',
  accepts: (value: unknown) => limitValue(value) > 0,
};

function limitValue(value: unknown): number {
  return (typeof value === 'string' ? parseSizeBytes(value) : undefined) ?? Number(value);
}

const limitTypes: OptionTypes<Record<LimitName, number>> = {
  connections: limit,
  streams: limit,
  'bytes-per-second': byteLimit,
  'appends-per-second': limit,
};

const tokenPattern = /^sha256:([0-9a-f]{64})$/;

/** Throws CONFIG_INVALID with the place of the mistake. */
export function readAccessFile(path: string): AccessRules {
  let file: YamlFile | undefined;
  try {
    file = parseYamlFile(readFileSync(path), { uniqueKeys: true });
    return parseAccessRules(contentOf(file));
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new LogLogError('CONFIG_INVALID', `access file ${path}: ${reason}${file?.hint ?? ''}`, {
      cause: error,
    });
  }
}

/** Only limits are numbers. Names and prefixes stay as written: `007` must not become `7`. */
function contentOf({ document, lineAt }: YamlFile): unknown {
  const [error] = document.errors;
  if (error !== undefined) throw invalid(`line ${lineAt(error.pos[0])}: ${error.message}`);
  if (document.contents === null) throw invalid("the file is empty; it needs the key 'clients'");
  visit(document, {
    Scalar(_key, scalar, ancestors) {
      const [, , clientField] = ancestors.filter(isPair);
      const isConverted = typeof scalar.value === 'number' || typeof scalar.value === 'boolean';
      if (isConverted && String(clientField?.key) !== 'limits') scalar.value = scalar.source;
    },
  });
  // The library's warning about a key that is not a string would quote it.
  document.options.logLevel = 'error';
  return document.toJS();
}

export function parseAccessRules(value: unknown): AccessRules {
  const file = value as FileShape;
  checkOptions('the file', file, fileTypes, ['clients'], 'CONFIG_INVALID');
  const clients = new Map<string, ClientRules>();
  const tokens = new Map<string, ClientRules>();
  for (const [name, shape] of Object.entries(file.clients ?? {})) {
    const rules = clientRules(name, shape as ClientShape);
    clients.set(name, rules);
    for (const token of (shape as ClientShape).tokens ?? []) {
      const [, hash] = tokenPattern.exec(String(token)) ?? [];
      if (hash === undefined) {
        throw invalid(
          `clients.${name}.tokens must contain the sha256: hashes printed by 'loglog token', not the tokens themselves`,
        );
      }
      const owner = tokens.get(hash);
      if (owner !== undefined) throw invalid(`${owner.name} and ${name} have the same token`);
      tokens.set(hash, rules);
    }
  }
  if (file.jwt === undefined) return { clients, tokens };
  checkOptions('jwt', file.jwt, jwtTypes, ['keys', 'issuer', 'audience'], 'CONFIG_INVALID');
  return { clients, tokens, jwt: file.jwt };
}

function clientRules(name: string, shape: ClientShape): ClientRules {
  const place = `clients.${name}`;
  checkOptions(place, shape, clientTypes, ['rights'], 'CONFIG_INVALID');
  const unknown = shape.rights.find((right) => !isRight(right));
  if (unknown !== undefined) {
    throw invalid(
      `${place}.rights has the unknown permission ${shown(unknown)}; use ${rights.join(', ')}`,
    );
  }
  const { limits = {}, streams, logs } = shape;
  if (streams !== undefined && logs !== undefined) {
    throw invalid(
      `${place} has both streams and logs; a client with streams uses HTTP only, so define two clients`,
    );
  }
  checkOptions(
    `${place}.limits`,
    limits as Record<LimitName, number>,
    limitTypes,
    [],
    'CONFIG_INVALID',
  );
  return {
    name,
    rights: new Set(shape.rights.filter(isRight)),
    ...(streams !== undefined && { streams: streams.map((each) => streamPattern(place, each)) }),
    ...(logs !== undefined && { logs: logs.map((each) => logPattern(place, each)) }),
    limits: Object.fromEntries(
      Object.entries(limits).map(([limit, value]) => [
        limitNames[limit as LimitName],
        limitValue(value),
      ]),
    ),
  };
}

function logPattern(place: string, value: unknown): string {
  if (isLogPattern(value)) return checkedName(`${place}.logs`, value);
  throw invalid(
    `${place}.logs has ${shown(value)}, which matches no log; use a name, a prefix that ends in *, ` +
      `${defaultLog} for the default log, or '${everyLog}' for all logs`,
  );
}

function streamPattern(place: string, value: unknown): string {
  if (typeof value === 'string' && value !== '') return checkedName(`${place}.streams`, value);
  throw invalid(
    `${place}.streams has ${shown(value)}, which matches no stream; use a path, a prefix that ends in *, or '*' for all streams`,
  );
}

function checkedName(place: string, name: string): string {
  const advice = prefixAdvice(name);
  if (advice === undefined) return name;
  throw invalid(`${place} has ${shown(name)}, but ${advice}`);
}

function invalid(message: string): LogLogError {
  return new LogLogError('CONFIG_INVALID', message);
}
