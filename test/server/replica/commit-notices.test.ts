import t from 'tap';
import {
  CommitNotices,
  holdMsMax,
  streakLength,
} from '../../../server/replica/write/commit-notices.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';

class Link {
  readonly clock = new VirtualClock();
  /** The commit offset that the follower knows. */
  known = 0;
  committed = 0;
  sent: string[] = [];
  readonly notices = new CommitNotices(
    {
      send: (_to, message) => {
        this.sent.push(message.type);
        if ('commitOffset' in message) this.known = Math.max(this.known, message.commitOffset);
      },
    },
    this.clock,
  );

  heartbeat(round = 0): void {
    this.notices.send('n2', { type: 'heartbeat', term: 1, commitOffset: this.committed, round });
  }

  /** Appends and commits one batch. Returns whether the follower knows the commit at once. */
  write(): boolean {
    const commitOffset = this.committed;
    const append = { term: 1, prevOffset: commitOffset, prevTerm: 1, commitOffset, items: [] };
    this.notices.send('n2', { type: 'append', ...append });
    this.committed += 1;
    this.heartbeat();
    return this.known === this.committed;
  }

  /** Returns how many commits were announced late. `pauseMs` gives the pause after each. */
  writeMany(count: number, pauseMs: (isKnown: boolean) => number): number {
    let late = 0;
    for (let each = 0; each < count; each += 1) {
      const isKnown = this.write();
      if (!isKnown) late += 1;
      this.clock.advance(pauseMs(isKnown));
    }
    return late;
  }
}

function holding(): Link {
  const link = new Link();
  while (link.write());
  link.sent = [];
  return link;
}

t.test('appends in quick succession carry the commits, and the last is sent in time', async (t) => {
  const link = new Link();
  link.writeMany(1000, () => 1);
  t.equal(link.sent.filter((type) => type === 'heartbeat').length, streakLength.first + 1);
  t.equal(link.known, 999);
  link.clock.advance(holdMsMax - 1);
  t.equal(link.known, 1000);
  t.equal(
    link.writeMany(100, () => 1),
    100 - streakLength.first,
    'a pause costs one streak',
  );
});

t.test('commits with pauses between them are announced at once', async (t) => {
  t.equal(
    new Link().writeMany(1000, () => holdMsMax + 1),
    0,
  );
});

t.test('a writer that waits for the follower is delayed less and less often', async (t) => {
  const link = new Link();
  const untilKnown = (isKnown: boolean) => (isKnown ? 1 : holdMsMax + 1);
  t.equal(link.writeMany(10_000, untilKnown), 9);
  t.equal(link.writeMany(10_000, untilKnown), 2);
});

t.test('no other message is held or overtakes a notice that it does not replace', async (t) => {
  const [periodic, read, other] = [holding(), holding(), holding()];
  periodic.heartbeat();
  read.committed += 1;
  read.heartbeat(1);
  other.notices.send('n2', { type: 'readIndexReply', term: 1, id: 1, offset: other.committed });
  for (const { clock, known, committed } of [periodic, read, other]) {
    t.equal(known, committed);
    clock.advance(holdMsMax);
  }
  t.same(
    [periodic.sent, read.sent, other.sent],
    [['heartbeat'], ['heartbeat'], ['heartbeat', 'readIndexReply']],
  );
});

t.test('a held notice does not outlive its link', async (t) => {
  const link = holding();
  link.notices.forget('n2');
  link.clock.advance(holdMsMax);
  t.same(link.sent, []);
});

t.test('a held offer is replaced only by a commit offset that reaches it', async (t) => {
  for (const [gain, expected] of [
    [0, ['heartbeat', 'append']],
    [1, ['append']],
  ] as const) {
    const link = new Link();
    link.writeMany(2 * streakLength.first, () => 0);
    link.sent = [];
    const { committed } = link;
    const offer = { term: 1, commitOffset: committed, round: 0, offeredOffset: committed + 1 };
    link.notices.send('n2', { type: 'heartbeat', ...offer });
    const append = { term: 1, prevOffset: committed + 1, prevTerm: 1, items: [] };
    link.notices.send('n2', { type: 'append', ...append, commitOffset: committed + gain });
    t.strictSame(link.sent, expected);
  }
});

t.test('holds resume in spite of jitter after the writer has stopped waiting', async (t) => {
  const link = new Link();
  link.writeMany(1000, (isKnown) => (isKnown ? 1 : holdMsMax + 1));
  let count = 0;
  const withJitter = () => ((count += 1) % 100 === 0 ? holdMsMax + 1 : 1);
  link.writeMany(2000, withJitter);
  t.equal(link.writeMany(1000, withJitter), 10 * (100 - streakLength.first));
});

t.test('a reader on one follower does not prevent the holds of another', async (t) => {
  const clock = new VirtualClock();
  const heartbeats = new Map<string, number[]>([
    ['n2', []],
    ['n3', []],
  ]);
  const notices = new CommitNotices(
    {
      send(to, message) {
        if (message.type === 'heartbeat') heartbeats.get(to)?.push(message.commitOffset);
      },
    },
    clock,
  );
  for (let offset = 0; offset < 1000; offset += 1) {
    const append = { term: 1, prevOffset: offset, prevTerm: 1, commitOffset: offset, items: [] };
    for (const to of heartbeats.keys()) notices.send(to, { type: 'append', ...append });
    for (const to of heartbeats.keys())
      notices.send(to, { type: 'heartbeat', term: 1, commitOffset: offset + 1, round: 0 });
    clock.advance(heartbeats.get('n2')?.at(-1) === offset + 1 ? 1 : holdMsMax + 1);
  }
  t.equal(heartbeats.get('n2')?.length, 1000);
  t.ok(Number(heartbeats.get('n3')?.length) < 150);
});
