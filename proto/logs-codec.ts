/** The catalogue of named logs as the bytes of loglog.proto. */
import type {
  ChangeLogsReply,
  ChangeLogsRequest,
  ListLogsReply,
  LogChange,
  LogInfo,
} from './logs.js';
import type * as Wire from './messages.js';
import { chosen, message, messageWithOptional } from './schema.js';
import type { Codec } from './wire.js';
import { WireEnum } from './wire.js';

const states = new WireEnum<LogInfo['state']>(['creating', 'ready', 'moving']);

const logToWire = (log: LogInfo): Wire.LogInfo => ({ ...log, state: states.encode(log.state) });

/** A state of a later version counts as a change in progress. */
const logFromWire = (log: Wire.LogInfo): LogInfo => ({
  ...log,
  state: states.decode(log.state) ?? 'moving',
  retention: log.retention ?? {},
});

const wireList = message('ListLogsResponse');

export const listLogsReply: Codec<ListLogsReply> = {
  encode: ({ logs, machines, ...reply }) =>
    wireList.encode({
      ...reply,
      logs: logs.map(logToWire),
      machines: machines && logToWire(machines),
    }),
  decode(bytes) {
    const { logs, machines, ...reply } = wireList.decode(bytes);
    return {
      ...reply,
      logs: logs.map(logFromWire),
      ...(machines && { machines: logFromWire(machines) }),
    };
  },
};

const wireChange = messageWithOptional('ChangeLogsRequest', ['clusterId']);

export const changeLogsRequest: Codec<ChangeLogsRequest> = {
  encode: ({ change, clusterId }) => wireChange.encode({ clusterId, [change.type]: change }),
  decode(bytes) {
    const { clusterId, ...oneof } = wireChange.decode(bytes);
    return { change: changeFromWire(oneof), ...(clusterId !== undefined && { clusterId }) };
  },
};

function changeFromWire(oneof: Omit<Wire.ChangeLogsRequest, 'clusterId'>): LogChange {
  const change = chosen(oneof, 'the change to the logs');
  if (change.type === 'retain') return { ...change, retention: change.retention ?? {} };
  if (change.type !== 'create') return change;
  const { nodes, ...anywhere } = change;
  return nodes.length === 0 ? anywhere : change;
}

const wireChanged = message('ChangeLogsResponse');

export const changeLogsReply: Codec<ChangeLogsReply> = {
  encode: ({ log }) => wireChanged.encode({ log: log && logToWire(log) }),
  decode(bytes) {
    const { log } = wireChanged.decode(bytes);
    return log === null ? {} : { log: logFromWire(log) };
  },
};
