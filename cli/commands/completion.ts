/** `loglog completion`: shell completion scripts, generated from the command definitions. */
import type { Option } from 'commander';
import { Argument, Command } from 'commander';
import { examples, optionsAfter } from '../shared/command-options.js';
import { printLines } from '../shared/output.js';

/** A word that may follow, and what it means. */
type Word = readonly [word: string, meaning: string];

/** What may follow a command. */
interface Completed {
  /** Below `loglog`, with spaces between them: `members add`. Empty for `loglog` itself. */
  readonly path: string;
  readonly commands: readonly Word[];
  readonly options: readonly Option[];
}

const scripts = { bash: bashScript, zsh: zshScript, fish: fishScript };
type Shell = keyof typeof scripts;

/** `createProgram` makes `loglog` with all of its commands. */
export function completionCommand(createProgram: () => Promise<Command>): Command {
  return new Command('completion')
    .summary('print a shell completion script')
    .description('Print a completion script to load from your shell profile.')
    .addArgument(new Argument('<shell>').choices(Object.keys(scripts)))
    .addHelpText(
      'after',
      examples(
        "echo 'source <(loglog completion bash)' >> ~/.bashrc",
        "echo 'source <(loglog completion zsh)' >> ~/.zshrc     # after compinit",
        'loglog completion fish > ~/.config/fish/completions/loglog.fish',
      ),
    )
    .action(async (shell: Shell) => {
      const { commands } = await createProgram();
      const program = { path: '', commands: commands.map(wordOf), options: [] };
      await printLines(
        ...scripts[shell]([...commands.flatMap((each) => completed(each)), program]),
      );
    });
}

/** Lists subcommands before their parent, because the first match is used. */
function completed(command: Command, above = ''): Completed[] {
  const path = `${above}${command.name()}`;
  const { commands } = command;
  const inner = commands.flatMap((each) => completed(each, `${path} `));
  return [...inner, { path, commands: commands.map(wordOf), options: optionsAfter(command) }];
}

function wordOf(command: Command): Word {
  return [command.name(), command.summary()];
}

const flagOf = (option: Option) => `--${option.name()}`;

function bashScript(all: readonly Completed[]): string[] {
  return [
    '_loglog() {',
    '  local current=${COMP_WORDS[COMP_CWORD]} words hidden',
    '  case "${COMP_WORDS[*]:1:COMP_CWORD-1} " in',
    ...casesOf(all, (words) => `words='${words.map(([word]) => word).join(' ')}'`),
    '  esac',
    "  [[ $current = -* ]] || hidden='-*'",
    '  COMPREPLY=($(compgen -W "$words" -X "$hidden" -- "$current"))',
    '}',
    // Where no word fits, there may be a file.
    'complete -o default -F _loglog loglog',
  ];
}

function zshScript(all: readonly Completed[]): string[] {
  const described = ([word, meaning]: Word) => quoted(`${word}:${meaning}`);
  return [
    '_loglog() {',
    '  local -a known',
    '  case "${words[2,CURRENT-1]} " in',
    ...casesOf(all, (words) => `known=(${words.map(described).join(' ')})`),
    '  esac',
    '  [[ ${words[CURRENT]} = -* ]] || known=(${known:#-*})',
    '  (( $#known )) && _describe loglog known || _files',
    '}',
    'compdef _loglog loglog',
  ];
}

/** For the words before the cursor, each followed by a space: what may come next. */
function casesOf(all: readonly Completed[], use: (words: readonly Word[]) => string): string[] {
  return all.flatMap(({ path, commands, options }) => {
    const start = path === '' ? '' : quoted(`${path} `);
    const flags = options.map((option): Word => [flagOf(option), option.description]);
    const choices = options.flatMap((option) => {
      const words = option.argChoices?.map((choice): Word => [choice, '']);
      return words === undefined ? [] : `    ${start}*'${flagOf(option)} ') ${use(words)} ;;`;
    });
    return [
      ...choices,
      `    ${start}*) ${use([...commands, ...flags, ['--help', 'show the help']])} ;;`,
    ];
  });
}

function fishScript(all: readonly Completed[]): string[] {
  const lines = all.flatMap(({ path, commands, options }) => {
    const inner = commands.map(([word]) => `| ${word}\\b`).join('');
    const before = `^\\S+${path === '' ? '' : ` ${path}`}(?!\\S${inner})`;
    const start = `complete -c loglog -n ${quoted(`__loglog_after "${before}"`)}`;
    return [
      ...commands.map(([word, meaning]) => `${start} -f -a ${word} -d ${quoted(meaning)}`),
      ...options.map((option) => {
        const values = option.argChoices?.join(' ');
        const value = values === undefined ? '' : ` -f -a ${quoted(values)}`;
        const flag = `-l ${option.name()}${option.required ? ' -r' : ''}${value}`;
        return `${start} ${flag} -d ${quoted(option.description)}`;
      }),
    ];
  });
  return [
    'function __loglog_after',
    "  commandline -opc | string join ' ' | string match -qr -- $argv[1]",
    'end',
    ...lines,
  ];
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}
