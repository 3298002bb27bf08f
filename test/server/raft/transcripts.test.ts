/** The stories in docs/internals/transcripts are what the core does. */
import { readFileSync, writeFileSync } from 'node:fs';
import t from 'tap';
import { Network } from './network.js';
import { Transcript } from './transcript.js';

const folder = new URL('../../../../docs/internals/transcripts/', import.meta.url);
const rewriting = 'LOGLOG_WRITE_TRANSCRIPTS';

interface Story {
  readonly title: string;
  /** What happens, and why it matters. */
  readonly about: string;
  readonly tell: (story: Transcript) => void;
  /** Without one, a leads and its first batch, the no-op, is committed. */
  readonly begin?: () => Network;
}

/** While c was down the log grew, and b took over. */
function ledWithoutC(): Network {
  const network = led();
  network.crash('c');
  network.propose('a', [10, 20, 30]);
  network.run();
  network.step('a', { type: 'transfer', to: 'b' });
  network.pass(4);
  return network;
}

function led(): Network {
  const network = new Network({ core: { recentMarksMax: 1 } });
  network.elect('a');
  network.pass(4);
  return network;
}

const stories: Readonly<Record<string, Story>> = {
  election: {
    title: 'An election',
    about: `Three new nodes elect a leader, which commits an empty batch, the no-op, in its term.
Only then does it know which older batches are committed, so reads wait for that.`,
    begin: () => new Network(),
    tell(story) {
      story.pass(20);
    },
  },
  'election-in-a-partition': {
    title: 'An election with a partition',
    about: `The leader loses its connections. The majority elects a new leader, and the old one steps
down by itself, so that its clients look for the new one instead of waiting forever.`,
    tell(story) {
      story.act('a loses its connections', () => story.network.isolate('a'));
      story.pass(20);
      story.act('a is back', () => story.network.heal());
      story.pass(6);
    },
  },
  'follower-catches-up': {
    title: 'A follower catches up',
    about: `A follower was down while the log grew and a new leader was elected. It rejects the first
append and says which terms it has. That is enough for the leader to find the end of the common
prefix, and to send only what is missing.`,
    begin: ledWithoutC,
    tell(story) {
      story.act('c starts again', () => story.network.restart('c'));
      story.pass(2);
    },
  },
  'leader-deposed-during-an-append': {
    title: 'A leader is deposed in the middle of an append',
    about: `The append reached one follower when the leader lost its connections, and nobody told the
client. Only the follower with the batch can win the election, so an append that may have been
acknowledged is never lost; here it is committed by the next leader.`,
    tell(story) {
      const { network } = story;
      story.act('a appends a batch, but its network fails', () => {
        network.passes = ({ to, message }) => to === 'b' && message.type === 'append';
        network.propose('a', [10]);
      });
      story.act('a loses its connections', () => {
        network.isolate('a');
        network.passes = () => true;
      });
      story.pass(24);
    },
  },
  'conflicting-suffix': {
    title: 'A conflicting suffix is cut',
    about: `A leader without connections still writes a batch that nobody else has. The next leader
writes others at the same offsets, so the old leader cuts its batch off. It was never acknowledged.`,
    tell(story) {
      const { network } = story;
      story.act('a loses its connections, and appends a batch', () => {
        network.isolate('a');
        network.propose('a', [10]);
      });
      story.pass(20);
      story.act('the new leader appends a batch', () => {
        network.propose(network.leader?.id ?? '', [20]);
      });
      story.act('a is back', () => network.heal());
      story.pass(4);
    },
  },
  'replaced-disk': {
    title: 'A replaced disk is admitted again',
    about: `A node that lost its disk no longer knows what it voted for and acknowledged. It comes back
as a new incarnation, which counts only after the others have committed its admission without it.
They wait for an election timeout first: the old one may still be there.`,
    tell(story) {
      story.act('c starts with an empty disk', () => {
        story.network.wipe('c');
        story.network.restart('c');
      });
      story.pass(14);
    },
  },
  'leadership-transfer': {
    title: 'A leadership transfer',
    about: `Before a restart, a leader hands over to a follower that has the whole log. There is no
timeout to wait for, so clients notice hardly anything.`,
    tell(story) {
      story.act('a is asked to hand over to c', () => {
        story.network.step('a', { type: 'transfer', to: 'c' });
      });
      story.pass(2);
    },
  },
  'read-index': {
    title: 'A ReadIndex round',
    about: `A read must reach an offset that includes every acknowledged append. The leader answers only
after a majority has confirmed that it still leads, since a new leader might have committed more.
With three voters, a follower's request is itself that confirmation.`,
    tell(story) {
      story.act('a is asked for a linearizable read', () => {
        story.network.step('a', { type: 'readIndex', id: 1 });
      });
      story.act('c is asked for a linearizable read', () => {
        story.network.step('c', { type: 'readIndex', id: 1 });
      });
    },
  },
  'commit-offer': {
    title: 'A follower commits before the leader',
    about: `The leader offers what it has synced. A follower that has synced it too completes the quorum,
and commits at once. Its readers may have seen the batch, so a later read must wait for it.`,
    tell(story) {
      const { network } = story;
      story.act("a batch is appended while c's disk is slow and b's replies are lost", () => {
        network.node('c').disk.held = true;
        network.passes = ({ from }) => from !== 'b';
        network.propose('a', [10]);
      });
      story.act('a is asked for a linearizable read', () => {
        network.step('a', { type: 'readIndex', id: 1 });
      });
      story.act("c's disk completes the sync", () => {
        network.node('c').disk.held = false;
        network.work(network.node('c'));
      });
    },
  },
  'hanging-disk': {
    title: 'A leader whose disk hangs steps down',
    about: `The leader's disk stops answering, while its process and its network work. Heartbeats alone
would keep it in office although it can write nothing, so it gives up, and does not campaign.`,
    tell(story) {
      const { network } = story;
      story.act("a's disk hangs, and a batch is appended", () => {
        network.node('a').disk.held = true;
        network.propose('a', [10]);
      });
      story.pass(26);
      story.act("a's disk works again", () => {
        network.node('a').disk.held = false;
        network.work(network.node('a'));
      });
      story.pass(2);
    },
  },
  'pre-vote': {
    title: 'A pre-vote disturbs nobody',
    about: `A node without connections would like to lead. It asks for pre-votes first and gets none, so
its term stays as it is; with a higher term it would depose a working leader when it comes back.`,
    tell(story) {
      story.act('c loses its connections', () => story.network.isolate('c'));
      story.pass(40);
      story.act('c is back', () => story.network.heal());
      story.pass(4);
    },
  },
};

for (const [name, { title, about, tell, begin = led }] of Object.entries(stories)) {
  t.test(title, async (t) => {
    const story = new Transcript(begin());
    tell(story);
    const text = `${title}\n${'='.repeat(title.length)}\n\n${about}\n${story.text}`;
    const file = new URL(`${name}.txt`, folder);
    if (process.env[rewriting] !== undefined) writeFileSync(file, text);
    const hint =
      `docs/internals/transcripts/${name}.txt tells what the core does. If the change is meant, ` +
      `set ${rewriting}=1, run this test again and read the difference`;
    t.equal(readFileSync(file, 'utf8'), text, hint);
  });
}

t.test('the index names every story', async (t) => {
  const index = readFileSync(new URL('README.md', folder), 'utf8');
  for (const name of Object.keys(stories)) t.ok(index.includes(`(${name}.txt)`), name);
});
