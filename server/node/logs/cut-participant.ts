/**
 * Answers the steps of a cut for the logs that this node leads. It keeps no state, so any node can ask, and several at once.
 *
 * | step      | effect                                   | the reply has                                          |
 * | --------- | ---------------------------------------- | ------------------------------------------------------ |
 * | `probe`   | none                                     | the end of each log                                    |
 * | `hold`    | delays commits                           | the end of each log                                    |
 * | `confirm` | ends the hold                            | the given ends that have not moved, and are committed  |
 * | `upload`  | archives the logs up to the given ends   | how far each log can be restored from that archive     |
 * | `saved`   | tells every replica of the archived cut  | nothing                                                |
 */
import type { CutRequest, KeyedEnd } from '../../peers/peer-messages.js';
import type { Replica } from '../../replica/replica.js';

export const defaultLogKey = '';

/** `replicas` are those that the node serves, by key. Never rejects. */
export async function answerCut(
  replicas: ReadonlyMap<string, Replica>,
  request: CutRequest,
): Promise<KeyedEnd[]> {
  const answers = [...replicas].map(async ([key, replica]) => {
    const given = request.ends.find((each) => each.key === key);
    const end = await answerOne(replica, request, given).catch(() => undefined);
    return end === undefined ? [] : [{ ...end, key }];
  });
  return (await Promise.all(answers)).flat();
}

async function answerOne(
  { control: { commitHold, archiver } }: Replica,
  { step, holdMs = 0, archive = '' }: CutRequest,
  given: KeyedEnd | undefined,
): Promise<Omit<KeyedEnd, 'key'> | undefined> {
  switch (step) {
    case 'probe':
      return commitHold.end;
    case 'hold':
      return commitHold.hold(holdMs);
    case 'confirm':
      if (given !== undefined) return (await commitHold.confirm(given)) ? given : undefined;
      commitHold.release();
      return undefined;
    case 'upload': {
      const end = archiver.uploadUpTo(archive, given?.end ?? 0);
      return end === undefined ? undefined : { term: 0, end };
    }
    case 'saved':
      if (given !== undefined) archiver.noteCut(given.end);
      return undefined;
  }
}
