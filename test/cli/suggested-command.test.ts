import { execFileSync } from 'node:child_process';
import { resolve } from 'node:path';
import t from 'tap';
import { targetFlags } from '../../cli/shared/suggested-command.js';
import { quotedCommand, withTarget } from '../../common/shell-commands.js';

t.test('only client commands without a target get one', async (t) => {
  t.equal(
    withTarget("see 'loglog status', and run 'loglog logs drain n2,n3' if it's full", '--data /d'),
    "see 'loglog status --data /d', and run 'loglog logs drain n2,n3 --data /d' if it's full",
  );
  const others = "'loglog dev', 'loglog recover', 'loglog logs --help', 'loglog status --data D'";
  t.equal(withTarget(others, '--data /d'), others);
});

t.test('the shell passes the name and the target unchanged', async (t) => {
  const data = "ada's $& copy";
  for (const name of ['mail', '', "it's", 'a -- b', '$(echo x);*', 'a\nb', '--data']) {
    const advice = withTarget(
      quotedCommand('jobs list', [name]),
      targetFlags({ data, cluster: [] }),
    );
    const script = `loglog() { printf '%s|' "$@"; }; ${advice.slice(1, -1)}`;
    const target = `--data|${resolve(data)}`;
    t.equal(
      execFileSync('bash', ['-c', script], { encoding: 'utf8' }),
      name === '--data' ? `jobs|list|${target}|--|${name}|` : `jobs|list|${name}|${target}|`,
    );
  }
});

t.test('a cluster is named with its TLS files, but without the token', async (t) => {
  t.equal(
    targetFlags({ cluster: ['a:1', 'b:2'], tlsCa: '/ca.pem', token: 'secret' }),
    '--cluster a:1,b:2 --tls-ca /ca.pem',
  );
});
