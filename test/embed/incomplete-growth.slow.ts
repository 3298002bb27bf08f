/** What `loglog status` says while the nodes in `peers` cannot become voters. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { connect, open } from '../../index.js';
import { quiet } from '../../common/logger.js';
import { freePorts } from '../support/host-process.js';
import { statusReport } from '../support/status-report.js';

t.test('status names an absent host and a closed client port', async (t) => {
  const root = t.testdir();
  const [p1, p2, p3, client1, client2, closed] = await freePorts(6);
  const peers = { n1: `127.0.0.1:${p1}`, n2: `127.0.0.1:${p2}`, n3: `127.0.0.1:${p3}` };
  const member = (id: string, options: object) =>
    open({ directory: `${root}/${id}`, id, logger: quiet, ...options });
  await (await member('n1', {})).close();
  const running = [await member('n1', { peers, listen: `127.0.0.1:${client1}` })];
  const admin = await connect(`127.0.0.1:${client1}`);
  const reported = async (pattern: RegExp) => {
    for (;;) {
      const report = await statusReport(admin, 1000);
      if (pattern.test(report.text)) return report;
      await sleep(200);
    }
  };
  try {
    t.match(
      await reported(/n2 does not vote: nothing listens[^]*n3 does not vote: nothing listens/),
      {
        isClean: false,
        text: /0 of 3 hosts may be lost[^]*LOGLOG_ID=n2.*certificate.*127\.0\.1\.1/,
      },
    );
    const listen = `127.0.0.1:${client2}`;
    running.push(
      ...(await Promise.all([
        member('n3', { peers, listen: '127.0.0.1:0' }),
        member('n2', { peers, listen, advertise: `127.0.0.1:${closed}` }),
      ])),
    );
    const blocked = await reported(/n2 does not vote: n1 cannot reach/);
    t.match(blocked, { isClean: false, text: `allow port ${closed} in the firewall` });
    t.notMatch(blocked.text, 'n1 is not ready');
    await running.pop()?.close();
    running.push(await member('n2', { peers, listen }));
    t.match(await reported(/1 of 3 hosts may be lost/), { isClean: true });
  } finally {
    await admin.close();
    await Promise.all(running.map((instance) => instance.close()));
  }
});
