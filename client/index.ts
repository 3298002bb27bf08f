/** The entry `@loglog/loglog/client`: for a program that talks to a cluster, and runs no node. */
export type { Logger } from '../common/logger.js';
export type { Entry } from '../proto/entries.js';
export type { ErrorCode, ExitKind, LeaderHint, Outcome, Retry } from '../proto/errors.js';
export { errorCodes, LogLogError } from '../proto/errors.js';
export { entryBytesMax } from '../proto/limits.js';
export type { ListLogsReply, LogInfo, LogRetention } from '../proto/logs.js';
export type {
  CursorPosition,
  EndReply,
  MemberChange,
  Page,
  TransferReply,
  TrimReply,
} from '../proto/service.js';
export type { LeaderChange, NodeStatus } from '../proto/node-status.js';
export type { Bytes } from './arguments.js';
export type { CallOptions } from '../common/call-scope.js';
export type { ClusterStatus, ReachableNode, UnreachableNode } from './calls.js';
export type { Client, StatusOptions } from './client.js';
export type { ConnectOptions } from './connect.js';
export { connect } from './connect.js';
export type {
  Checkpoint,
  CheckpointKey,
  LogConsumeOptions,
  LogDelivery,
  LogWorker,
} from './consume/consume-options.js';
export type { Cursor } from './read/cursor.js';
export type { AdoptLogOptions, CreateLogOptions, Logs, MoveLogOptions } from './logs.js';
export type { Appended } from './write/outgoing-batch.js';
export type { PageOptions } from './read/pages.js';
export type { ReadOptions } from './read/reader.js';
export type {
  AppendOptions,
  Position,
  Ticket,
  WriteOptions,
  Writer,
  WriterOptions,
} from './write/writer.js';
