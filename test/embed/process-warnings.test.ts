import t from 'tap';
import { sleep } from '../../common/call-scope.js';
import type { MessageKind } from '../../common/logger.js';
import { withKind } from '../../common/logger.js';
import { processWarnings } from '../../embed/process-warnings.js';
import { VirtualClock } from '../../testing/virtual-clock.js';

t.test(
  'a wait at the start is a warning only if something else than an absent node lasts',
  async (t) => {
    const [notices, warnings] = [t.capture(console, 'error'), t.capture(process, 'emitWarning')];
    const clock = new VirtualClock();
    const logger = processWarnings(clock);
    /** Returns the numbers of new notices and warnings. */
    const after = async (seconds: number, kind: MessageKind): Promise<number[]> => {
      logger.info(withKind(kind, {}), 'waiting');
      await clock.run(sleep(clock, 1000 * seconds, new AbortController().signal));
      return [notices().length, warnings().length];
    };
    t.same(await after(4, 'waitingForStart'), [0, 0]);
    t.same(await after(600, 'waitingForStart'), [1, 0]);
    t.same(await after(4, 'waiting'), [0, 0]);
    t.same(await after(600, 'waitingForStart'), [0, 0], 'a short silence');
    t.same(await after(6, 'waiting'), [0, 1]);
  },
);
