/** Options and commands that 0.13.0 has removed. They are unknown like any other, but their errors include the upgrade step. */

const stepsByOption: ReadonlyMap<string, string> = new Map([
  ['newCluster', 'write clusterName'],
  ['createIfEmpty', 'write clusterName'],
  ['ownProcess', 'write thread: false for ownProcess: true, and omit ownProcess: false'],
]);

const stepsByCommand: readonly (readonly [commandLine: RegExp, step: string])[] = [
  [/^serve (.* )?(?<name>--new-cluster)\b/, 'write --cluster-name'],
  [
    /^(tail|cat) (.* )?(?<name>--records)\b/,
    "delete the flag: a log returns only what was appended to it, and 'loglog tail --log _machines' decodes the records of streams, keys, jobs and state machines",
  ],
  [
    /^(?<name>upgrade (finalize|all)|streams upgrade)\b/,
    "delete the command, or write 'loglog upgrade'",
  ],
];

/** The error message for a removed option of `Node.start`; undefined if `name` is none. */
export function removedOption(name: string): string | undefined {
  const step = stepsByOption.get(name);
  return step && removal(name, step);
}

/** The error message for a command line with a removed command or flag; undefined if it has none. */
export function removedCommand(args: readonly string[]): string | undefined {
  for (const [commandLine, step] of stepsByCommand) {
    const name = commandLine.exec(args.join(' '))?.groups?.['name'];
    if (name !== undefined) return removal(name, step);
  }
  return undefined;
}

function removal(name: string, step: string): string {
  return `'${name}' was removed in LogLog 0.13.0; ${step}`;
}
