/** The command line. It registers the commands, which are in commands/ and serve/. */
import { Command, CommanderError } from 'commander';
import { checkSpelling, credentialSettings } from '../common/parse/setting-names.js';
import { namingEmptySecret } from '../common/secret/secret-variables.js';
import { LogLogError } from '../proto/errors.js';
import { packageVersion } from '../proto/generated.js';
import { examples } from './shared/command-options.js';
import { addDataOption } from './shared/data-option.js';
import { addIdentityOptions } from './shared/identity-options.js';
import { exitCodeOf, exitCodes, printLines, reportError } from './shared/output.js';
import { unsetBlankVariables } from './shared/variables.js';

type Loader = readonly [name: string, load: () => Promise<Command>];

/** The commands by their heading in the help. They are loaded on demand: without the server, a client command starts in half the time. */
const groups: Readonly<Record<string, readonly Loader[]>> = {
  'The log:': [
    ['append', async () => (await import('./commands/append.js')).appendCommand()],
    ['tail', async () => (await import('./commands/tail.js')).tailCommand()],
    ['cat', async () => (await import('./commands/cat.js')).catCommand()],
    ['end', async () => (await import('./commands/end.js')).endCommand()],
    ['cursors', async () => (await import('./commands/cursors/cursors.js')).cursorsCommand()],
    ['logs', async () => (await import('./commands/logs/logs.js')).logsCommand()],
    ['trim', async () => (await import('./commands/trim.js')).trimCommand()],
  ],
  'Streams, keys and jobs:': [
    ['streams', async () => (await import('./commands/streams/streams.js')).streamsCommand()],
    ['groups', async () => (await import('./commands/groups/groups.js')).groupsCommand()],
    ['keys', async () => (await import('./commands/records/keys.js')).keysCommand()],
    ['jobs', async () => (await import('./commands/records/jobs.js')).jobsCommand()],
    ['locks', async () => (await import('./commands/records/locks.js')).locksCommand()],
  ],
  'Running nodes:': [
    ['dev', async () => (await import('./serve/dev.js')).devCommand()],
    ['serve', async () => (await import('./serve/serve.js')).serveCommand()],
    ['secret', async () => (await import('./commands/secret.js')).secretCommand()],
    ['certs', async () => (await import('./commands/certs/certs.js')).certsCommand()],
    ['token', async () => (await import('./commands/token.js')).tokenCommand()],
  ],
  'Operating a cluster:': [
    ['status', async () => (await import('./commands/status/status.js')).statusCommand()],
    ['health', async () => (await import('./commands/health.js')).healthCommand()],
    ['console', async () => (await import('./commands/console.js')).consoleCommand()],
    ['members', async () => (await import('./commands/members.js')).membersCommand()],
    ['transfer', async () => (await import('./commands/transfer.js')).transferCommand()],
    ['upgrade', async () => (await import('./commands/upgrade.js')).upgradeCommand()],
    ['reclaim', async () => (await import('./commands/reclaim.js')).reclaimCommand()],
  ],
  'Backup and recovery:': [
    ['backup', async () => (await import('./commands/backup.js')).backupCommand()],
    ['restore', async () => (await import('./commands/restore.js')).restoreCommand()],
    ['verify', async () => (await import('./commands/verify.js')).verifyCommand()],
    ['survey', async () => (await import('./commands/survey.js')).surveyCommand()],
    ['recover', async () => (await import('./commands/recover.js')).recoverCommand()],
    ['reset', async () => (await import('./commands/reset.js')).resetCommand()],
    ['salvage', async () => (await import('./commands/salvage.js')).salvageCommand()],
    ['migrate', async () => (await import('./commands/migrate.js')).migrateCommand()],
  ],
  'Other commands:': [
    ['bench', async () => (await import('./commands/bench/bench.js')).benchCommand()],
    [
      'completion',
      async () => (await import('./commands/completion.js')).completionCommand(createProgram),
    ],
  ],
};

const exitHelp = `
Exit status:
  0 success         3 unavailable       6 conflict
  1 failed          4 deadline          7 denied
  2 usage           5 outcome unknown   8 trimmed`;

/** What Commander prints for --help and --version. It would not notice a failed write. */
const helpTexts: string[] = [];

async function createProgram([name = '']: readonly string[] = []): Promise<Command> {
  const program = new Command('loglog')
    .description('A replicated, strongly ordered, append-only log of bytes.')
    .version(packageVersion, '-V, --version', 'show the version')
    .helpOption('-h, --help', 'show this help')
    .commandsGroup('Other commands:')
    .helpCommand('help [command]', 'show help for a command')
    .hook('preAction', (_program, command) => checkVariables(command))
    .exitOverride()
    // main() reports errors, all in one form.
    .configureOutput({ outputError: () => undefined, writeOut: (text) => helpTexts.push(text) })
    .addHelpText(
      'after',
      examples('loglog dev', 'loglog append hello', 'loglog tail --follow', 'loglog status'),
    )
    .addHelpText('after', exitHelp);
  if (name === '--version' || name === '-V') return program;
  // Without the name of a command, the user is shown all of them.
  const all = Object.entries(groups).flatMap(([heading, loaders]) =>
    loaders.map(([own, load]) => ({ heading, own, load })),
  );
  const named = all.filter(({ own }) => own === name);
  for (const { heading, load } of named.length > 0 ? named : all) {
    const command = (await load()).helpGroup(heading).copyInheritedSettings(program);
    addDataOption(command);
    addIdentityOptions(command);
    for (const part of command.commands) part.copyInheritedSettings(program);
    program.addCommand(command);
  }
  return program;
}

/** With a misspelled variable, a command would fall back to another cluster, directory or identity. `serve` checks its own. */
function checkVariables(command: Command): void {
  const optionOf = (name: string) => command.options.find((option) => option.name() === name);
  const valueOf = (name: string): unknown => {
    const key = optionOf(name)?.attributeName() ?? name;
    return command.getOptionValueSource(key) === 'default'
      ? undefined
      : command.getOptionValue(key);
  };
  const isClient = optionOf('cluster') !== undefined;
  if (!isClient && command.name() !== 'restore') return;
  const hasTarget = (valueOf('cluster') ?? valueOf('data')) !== undefined;
  const target = isClient ? ['cluster', 'data', 'peers'] : ['data'];
  const identity = isClient ? credentialSettings : ['id', 'cluster-name'];
  checkSpelling(process.env, [...(hasTarget ? [] : target), ...identity], valueOf);
}

/** Returns the exit status. */
export async function main(args: readonly string[]): Promise<number> {
  const variables = { ...process.env };
  unsetBlankVariables(process.env);
  try {
    const program = await createProgram(args);
    await program.parseAsync(args, { from: 'user' }).catch((error: unknown) => {
      if (!(error instanceof CommanderError) || error.exitCode !== 0) throw error;
      return printLines(helpTexts.join('').trimEnd());
    });
    return exitCodes.done;
  } catch (error) {
    const known = error instanceof CommanderError ? usageError(error) : error;
    reportError(namingEmptySecret(known, variables), args.includes('--json'));
    return exitCodeOf(known);
  }
}

function usageError({ code, message }: CommanderError): LogLogError {
  const isHelp = code === 'commander.help';
  const text = isHelp ? 'no command given; choose one above' : message.replace(/^error: /, '');
  return new LogLogError('CONFIG_INVALID', text.replace('\n(Did you mean', ' (Did you mean'));
}
