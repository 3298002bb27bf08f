/** A store records its owner, which names the machine and the log, and is opened for no other. */
import { LogLogError } from '../../proto/errors.js';

function machineOf(owner: string): string {
  return owner.replace(/ of cluster [0-9a-f]{64}$/, '');
}

/** A store of the same machine but another log usually means that a node has started on an empty volume. */
export function otherOwnerError(store: string, found: string, expected: string): LogLogError {
  const remedy =
    machineOf(found) === machineOf(expected)
      ? "check that the node's data directory is mounted, and that this is the right cluster and log; " +
        "if that log is lost, restore it, or keep this state with 'loglog salvage'; to start anew, move the store aside"
      : 'give each machine its own store';
  const message = `${store} belongs to ${found}, and this is ${expected}; ${remedy}`;
  return new LogLogError('WRONG_CLUSTER', message);
}
