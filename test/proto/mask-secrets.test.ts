/** The ID of a cluster has the form of its secret. */
import t from 'tap';
import { LogLogError } from '../../proto/errors.js';

const hex = '0123456789abcdef'.repeat(4);
const shown = (message: string): string => new LogLogError('CONFIG_INVALID', message).message;

t.test('errors keep the ID of a cluster or a log', async (t) => {
  for (const message of [
    `expected cluster ${hex}, but this node belongs to cluster ${hex}`,
    `s3://bucket/${hex}/210586064348804/manifest is damaged`,
    `move /srv/data/streams/shards/${hex} away`,
  ])
    t.equal(shown(message), message);
});

t.test('errors mask a secret that was passed in the wrong place', async (t) => {
  t.equal(shown(`invalid address '${hex}'`), "invalid address '***'");
  t.equal(shown(`run loglog status --cluster ${hex}`), 'run loglog status --cluster ***');
  t.equal(shown(`cannot read /srv/${hex}/identity`), 'cannot read /srv/***/identity');
});
