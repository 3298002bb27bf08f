/** Faults in who may connect, and do what. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

export const accessMutations: readonly Mutation[] = [
  breaks('rights are asked for', 'every-right', 'gives every client every right', [
    'if (right === undefined || rights.has(right)) return;',
    'return;',
  ]),
  breaks('rights are asked for', 'streams-read-the-log', 'lets clients of streams read the log', [
    'if (streams !== undefined) {',
    'if (false) {',
    'demand',
  ]),
  breaks('rights are asked for', 'any-stream', 'lets a client use the streams of others', [
    'if (!coversStream(rules, path)) {',
    'if (false) {',
    'demandNamed',
  ]),
  breaks('rights are asked for', 'any-log', 'lets a client use the logs of others', [
    'if (log !== undefined) checkLog(rules, right, log);',
    '',
    'demand',
  ]),
  breaks('rights are asked for', 'list-every-log', 'lists the logs of others', [
    'logs: logs.filter(isVisible),',
    'logs,',
  ]),
  breaks('rights are asked for', 'log-name-as-prefix', 'takes the name of a log for a prefix', [
    'pattern === log ||',
    'log.startsWith(pattern) ||',
    'matchesLog',
  ]),
  breaks('rights are asked for', 'stream-name-as-prefix', 'takes a stream path for a prefix', [
    'name === granted ||',
    'name.startsWith(granted) ||',
    'matchesStream',
  ]),
  breaks('rights are asked for', 'fork-any-stream', 'forks a stream without read on it', [
    "await demand(context, accessOf(request, 'read', source), 'the source of a fork');",
    ';',
  ]),
  breaks('rights are asked for', 'append-trims', 'lets an append trim its stream', [
    "await demand(context, accessOf(request, 'delete', path), 'Stream-Trim-Before');",
    ';',
  ]),
  breaks('rights are asked for', 'append-closes', 'lets an append close its stream', [
    "await demand(context, accessOf(request, 'create', path), 'Stream-Closed');",
    ';',
  ]),
  breaks('rights are asked for', 'list-every-stream', 'lists the streams of others', [
    'if (permission) visible.push(stream);',
    'visible.push(stream);',
    'visibleAmong',
  ]),
  breaks('rights are asked for', 'foreign-cookies', 'accepts the cookies of any site', [
    'allowsCredentials || !hasCredentials(request)',
    'true',
    'crossOriginProblem',
  ]),
  breaks('rights can be lost', 'streams-for-ever', 'never ends streams without a right', [
    'for (const check of this.#streams) check();',
    '',
    'checkStreams',
  ]),
  breaks('rights can be lost', 'tokens-for-ever', 'accepts web tokens that have expired since', [
    'this.#options.clock.wallMs() >= expiresMs',
    'false',
  ]),
  breaks('certificates name their owner', 'everybody-a-node', 'takes clients for nodes', [
    'uris.some((uri) => uri.startsWith(nodeUris) || uri === secretHolderUri)',
    'true',
  ]),
  breaks('certificates name their owner', 'any-node', 'lets a node speak for another', [
    'if (certified.includes(nodeId)) return undefined;',
    'return undefined;',
    'unproven',
  ]),
  breaks('certificates name their owner', 'name-in-a-name', 'reads names inside of others', [
    'alternativeNames.replace(/"(?:[^"\\\\]|\\\\.)*"/g, \'""\').split(\', \')',
    "alternativeNames.split(', ')",
  ]),
  breaks('rights are asked for', 'reader-moves-cursors', 'lets a reader release replicated state', [
    'isProtected(name) || isTombstoneName(name)',
    'false',
    'GuardedService',
  ]),
  breaks(
    'rights are asked for',
    'reader-advances-cursors',
    'lets a reader start a cursor anywhere',
    ['offset > offsetMax ||', 'offset === Infinity ||', 'GuardedService'],
  ),
];
