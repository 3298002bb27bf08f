/** Which commands of the streams are accepted when disk space is short. All others are admitted against free space. */
import type { KeyValues } from '../../machine/store/key-values.js';
import { consumerPoint } from '../state/consumers.js';
import { groupNamed } from '../state/groups.js';
import type { AnyCommand, AppendCommand } from '../state/stream-command.js';

/** True for a command that frees space, or that the work of freeing space depends on. `bytes` is its payload. */
export function freesSpace(command: AnyCommand, bytes: Buffer, store: KeyValues): boolean {
  if (bytes.length > 0) return false;
  switch (command.op) {
    case 'delete':
    case 'touch':
    case 'tier':
    case 'purge':
    case 'blank':
      return true;
    // Without it, a write whose reply was lost would fail with an unknown outcome.
    case 'revoke':
      return true;
    // It trims, closes, or renews a lease.
    case 'append':
      return !command.isFirst && (command.closes || !addsProducer(command));
    // It precedes a trim, and stands in for the trimmed messages.
    case 'checkpoint':
      return true;
    // It is part of opening the streams, and its size is bounded by the program's reducers.
    case 'bind':
      return true;
    // Workers trim what they have finished. A dead letter is a payload.
    case 'work':
      return true;
    // Consumers release the trims that wait for them.
    case 'cursor':
      return command.action !== 'create';
    case 'feed':
      return !command.exists;
    case 'consumer':
      return (
        command.position === undefined ||
        consumerPoint(store, command.id, command.name) !== undefined
      );
    // Every worker creates its group when it starts.
    case 'group':
      return command.action !== 'create' || groupNamed(store, command.name) !== undefined;
    default:
      return false;
  }
}

function addsProducer({ producer }: AppendCommand): boolean {
  return producer?.sequence === 0;
}
