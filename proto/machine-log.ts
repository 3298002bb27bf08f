/**
 * A log holds either entries or state machines. The machines of a cluster's client, and the built-in ones, are in a reserved
 * log. A named log that had both in an earlier release has a machine log of its own.
 *
 * A machine log continues the hash chain of the log that it belongs to, so its files have that log's ID. Requests select it by
 * that ID with a suffix.
 */
import { hash } from 'node:crypto';

/** The name of the reserved log. */
export const machineLogName = '_machines';

const nameSuffix = `.${machineLogName}`;
const idSuffix = '-machines';
const nameLengthMax = 63;

/** `mixed` is a log with machines, as an earlier release has left it. Its leader is about to examine or separate it. */
export type LogContent = 'unused' | 'entries' | 'machines' | 'mixed';

/** The name of the log that receives the machines of this one, or of the default log. */
export function machineLogOf(name: string | undefined): string {
  return name === undefined ? machineLogName : suffixedLogName(name, nameSuffix);
}

/** If the result would be too long for a log name, a hash replaces the end of `name`. */
export function suffixedLogName(name: string, suffix: string): string {
  const stemLengthMax = nameLengthMax - suffix.length;
  if (name.length <= stemLengthMax) return name + suffix;
  return `${name.slice(0, stemLengthMax - 9)}.${hash('sha256', name).slice(0, 8)}${suffix}`;
}

export function isMachineLog(name: string | undefined): boolean {
  return name === machineLogName || name?.endsWith(nameSuffix) === true;
}

/** The ID by which requests select the log with this name, whose files have `storedId`. */
export function logIdOf(name: string | undefined, storedId: string): string {
  return isMachineLog(name) ? storedId + idSuffix : storedId;
}

/** The ID in the files of a log, and in the stores of its machines. */
export function storedIdOf(logId: string): string {
  return logId.endsWith(idSuffix) ? logId.slice(0, -idSuffix.length) : logId;
}

/** Why a machine cannot run in this log of entries. `hasMoved` says that the log had machines in an earlier release. */
export function noMachinesReason(name: string | undefined, hasMoved: boolean): string {
  if (name === undefined)
    return `the default log holds only entries, and state machines are in the log ${machineLogName}; upgrade this program`;
  const remedy = hasMoved
    ? `its machines have moved, with their state, to client.log('${machineLogOf(name)}'); open them there`
    : 'open the machine on the client of the cluster, or on a named log that has no entries';
  return `log ${name} holds entries, so it cannot hold a state machine; ${remedy}`;
}
