/**
 * One name per setting: `--retain-bytes` is also the variable LOGLOG_RETAIN_BYTES, and the key `retain-bytes`
 * of the file that --config names. The flag wins over the variable, and the variable over the file.
 */
import type { Command } from 'commander';
import { Option } from 'commander';
import { stringify } from 'yaml';
import { parseBoolean } from '../../common/parse/boolean.js';
import { lacksUnit } from '../../common/parse/duration.js';
import { checkSpelling, variableName } from '../../common/parse/setting-names.js';
import { withOption } from '../../common/settings/table.js';
import { LogLogError } from '../../proto/errors.js';
import { invalid, missingUnitWarning } from '../shared/command-options.js';
import type { Setting } from './configuration-file.js';
import { readConfigurationFile } from './configuration-file.js';
import { parsePath } from '../../common/paths.js';
import { unknownVariables } from '../shared/variables.js';
import { isTlsPath } from '../../common/tls-values.js';

/** Options of a command by the names that a call has for them, such as `retainBytes` or `tls.cert`. */
type NamedOptions = Readonly<Record<string, Option>>;

/** These options control how settings are loaded, and are not settings themselves. */
const configOption = new Option('--config <file>', 'configuration file in YAML or JSON');
const checkOption = new Option('--check', 'validate and print the effective settings, then exit');

export const variableOf = (option: Option) => variableName(option.name());

/** The settings of one command. */
export class Configuration {
  readonly options: readonly Option[];
  readonly #command: Command;
  readonly #settings = new Map<Option, Setting>();
  #file: string | undefined;

  constructor(command: Command, named: NamedOptions, others: readonly Option[]) {
    this.#command = command;
    this.options = [...Object.values(named), ...others];
    for (const option of this.options) {
      command.addOption(option).on(`option:${option.name()}`, (text?: string | null) => {
        this.#settings.set(option, { text: text ?? 'true', from: `--${option.name()}` });
      });
    }
    command.addOption(configOption).addOption(checkOption);
    command.on('option:config', (path: string) => (this.#file = path));
  }

  /**
   * Adds the variables and the file to what the command line says. Every value is validated, even an
   * overridden one. Throws CONFIG_INVALID, also if a variable is misspelled or one of `required` is missing.
   */
  complete(required: readonly string[], variables: NodeJS.ProcessEnv = process.env): void {
    // An empty variable is treated as unset, because that is how container files omit a setting.
    const textIn = (option: Option) => {
      const text = variables[variableOf(option)];
      return text?.trim() === '' ? undefined : text;
    };
    const path = this.#file ?? textIn(configOption);
    const inFile =
      path === undefined ? undefined : readConfigurationFile(parsePath(path), this.options);
    for (const option of this.options) {
      const text = textIn(option);
      this.#add(option, 'config', inFile?.get(option));
      this.#add(option, 'env', text === undefined ? text : { text, from: variableOf(option) });
    }
    const texts = new Map([...this.#settings].map(([option, { text }]) => [option.name(), text]));
    const names = [...this.options, configOption].map((option) => option.name());
    checkSpelling(variables, [...names, 'secret', 'secret-file'], (name) =>
      name === configOption.name() ? path : texts.get(name),
    );
    const missing = names.find((name) => required.includes(name) && !texts.has(name));
    if (missing !== undefined) {
      const hint =
        missing === 'cluster-name'
          ? "; for an existing cluster, it is clusterName in the file 'identity' of a data directory"
          : '';
      throw invalid(
        `${missing} is missing: use --${missing}, the variable ${variableName(missing)}, or ` +
          `the key '${missing}' in the configuration file${hint}`,
      );
    }
  }

  /** Settings that are valid but probably unintended. Call after `complete`. */
  warnings(variables: NodeJS.ProcessEnv = process.env): string[] {
    const warnings = unknownVariables(variables).map(
      (name) => `ignoring unknown environment variable ${name}`,
    );
    for (const [option, { text, from }] of this.#settings) {
      const unitWarning = missingUnitWarning(option, text);
      if (unitWarning !== undefined) warnings.push(`${from}: ${unitWarning}`);
      if (isPath(option) && parsePath(text).startsWith('~')) {
        warnings.push(
          `${from}: using the existing path ./${text}, not the home directory; move it, or write its absolute path`,
        );
      }
    }
    return warnings;
  }

  #add(option: Option, source: 'config' | 'env', setting: Setting | undefined): void {
    if (setting === undefined) return;
    const value = parsed(option, setting);
    const name = option.attributeName();
    if (this.#command.getOptionValueSource(name) === 'cli') return;
    this.#command.setOptionValueWithSource(name, value, source);
    this.#settings.set(option, setting);
  }

  /** The values that were set explicitly, keyed as in `options`. The callee applies its own defaults. */
  valuesOf(options: NamedOptions): Record<string, unknown> {
    let values: Record<string, unknown> = {};
    for (const [name, option] of Object.entries(options)) {
      if (this.#settings.has(option))
        values = withOption(values, name, this.#command.getOptionValue(option.attributeName()));
    }
    return values;
  }

  /** All settings that have a value, as a configuration file, with comments that say where each is from. */
  lines(): string[] {
    const found = this.options.flatMap((option) => {
      const setting = this.#settings.get(option) ?? defaultOf(option);
      if (setting === undefined) return [];
      const line = stringify(
        { [option.name()]: interpreted(option, setting) },
        { lineWidth: 0 },
      ).trim();
      return [{ line, from: setting.from }];
    });
    const width = Math.max(...found.map(({ line }) => line.length));
    return found.map(({ line, from }) => `${line.padEnd(width)}  # ${from}`);
  }
}

function isPath(option: Option): boolean {
  return option.parseArg === parsePath;
}

/** The value with implicit units, hosts and home directories spelled out. */
function interpreted(option: Option, setting: Setting): string | boolean {
  const value = parsed(option, setting) ?? false;
  if (option.name().startsWith('tls-') && !isTlsPath(value)) return '(PEM text)';
  if (typeof value === 'string' || typeof value === 'boolean') return value;
  const text = setting.text.trim();
  return option.flags.endsWith('<duration>') && lacksUnit(text) ? `${text}s` : text;
}

function defaultOf({ defaultValue, defaultValueDescription }: Option): Setting | undefined {
  if (defaultValue === undefined) return undefined;
  return { text: defaultValueDescription ?? String(defaultValue), from: 'default' };
}

/** Undefined if a flag that needs no value is switched off. */
function parsed(option: Option, { text, from }: Setting): unknown {
  const parse = (value: string): unknown => option.parseArg?.(value, undefined) ?? value;
  if (!option.required) {
    const isOn = parseBoolean(text);
    if (isOn === false) return undefined;
    if (isOn === true) return typeof option.presetArg !== 'string' || parse(option.presetArg);
    if (option.isBoolean()) throw invalid(`${from}: use true or false, not '${text}'`);
  }
  try {
    return parse(isPath(option) ? text : text.trim());
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new LogLogError('CONFIG_INVALID', `${from}: ${reason}`, { cause: error });
  }
}
