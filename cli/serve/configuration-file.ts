/** Reads the file of `--config`, which is YAML or JSON. Its keys are flags without their dashes. */
import type { Option } from 'commander';
import { readFileSync } from 'node:fs';
import { isMap, isScalar, isSeq } from 'yaml';
import type { YamlFile } from '../../common/parse/yaml-file.js';
import { parseYamlFile } from '../../common/parse/yaml-file.js';
import { LogLogError } from '../../proto/errors.js';
import { invalid } from '../shared/command-options.js';
import { similarNames } from '../shared/variables.js';

/** A value in the syntax of its flag, and where it was set. */
export interface Setting {
  readonly text: string;
  readonly from: string;
}

/** Throws CONFIG_INVALID with the line of the first mistake. */
export function readConfigurationFile(
  path: string,
  options: readonly Option[],
): ReadonlyMap<Option, Setting> {
  // Duplicate keys are reported below, by name.
  const file = parseYamlFile(bytesOf(path), { uniqueKeys: false });
  try {
    return settingsIn(file, path, options);
  } catch (error) {
    throw error instanceof LogLogError ? invalid(error.message + file.hint) : error;
  }
}

function settingsIn(
  { document, lineAt }: YamlFile,
  path: string,
  options: readonly Option[],
): ReadonlyMap<Option, Setting> {
  const placeOf = (offset = 0) => `${path}:${lineAt(offset)}`;
  const [error] = document.errors;
  if (error !== undefined) throw invalid(`${placeOf(error.pos[0])}: ${error.message}`);
  const settings = new Map<Option, Setting>();
  const { contents } = document;
  if (contents === null) return settings;
  if (!isMap(contents))
    throw invalid(`${path} must be a mapping of keys to values, such as 'id: n1'`);
  for (const { key, value } of contents.items) {
    const from = placeOf(key.range[0]);
    const name = String(key);
    const option = options.find((each) => each.name() === name);
    if (option === undefined) {
      throw invalid(`${from}: unknown key '${name}'${suggestion(name, options)}`);
    }
    const earlier = settings.get(option);
    if (earlier !== undefined)
      throw invalid(`${from}: '${name}' is already set at ${earlier.from}`);
    const text = flagText(value, option);
    if (text === undefined) throw invalid(`${from}: '${name}' must be ${expected(option)}`);
    if (/^[\u2018\u201c]/.test(text)) throw invalid(`${from}: '${name}' is incorrectly quoted`);
    settings.set(option, { text, from });
  }
  return settings;
}

function bytesOf(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new LogLogError('CONFIG_INVALID', `cannot read --config: ${reason}`, { cause: error });
  }
}

const takesList = ({ flags }: Option) => flags.includes(',...>');
const takesMap = (option: Option) => takesList(option) && option.flags.includes('=');

/** The value as the flag takes it; undefined if that takes no such value. */
function flagText(node: unknown, option: Option): string | undefined {
  if (isSeq(node) && takesList(option)) return joined(node.items.map(scalarText));
  if (isMap(node) && takesMap(option)) {
    return joined(
      node.items.map(({ key, value }) => {
        const [id, address] = [scalarText(key), scalarText(value)];
        return id === undefined || address === undefined ? undefined : `${id}=${address}`;
      }),
    );
  }
  const isSwitch = isScalar(node) && typeof node.value === 'boolean';
  return isSwitch && !option.required ? String(node.value) : scalarText(node);
}

function scalarText(node: unknown): string | undefined {
  if (!isScalar(node)) return undefined;
  if (typeof node.value === 'string') return node.value;
  // Uses the source text, so that YAML numbers such as 1_000 or 0x10 are parsed as the flag would parse them.
  return typeof node.value === 'number' ? node.source : undefined;
}

function joined(parts: readonly (string | undefined)[]): string | undefined {
  return parts.length === 0 || parts.includes(undefined) ? undefined : parts.join(',');
}

function expected(option: Option): string {
  if (option.isBoolean()) return 'true or false';
  const [value = ''] = /[<[].*/.exec(option.flags) ?? [];
  if (takesMap(option)) return `${value}, a list of such items, or a mapping of ids to addresses`;
  return takesList(option) ? `${value} or a list` : `a single value, ${value}`;
}

function suggestion(name: string, options: readonly Option[]): string {
  const similar = similarNames(
    name,
    options.map((option) => option.name()),
  );
  if (similar.length > 0) return `; did you mean ${similar.join(' or ')}?`;
  return "; see 'loglog serve --help' for valid keys";
}
