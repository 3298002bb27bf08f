/**
 * `promtool` evaluates the alerts on space, missed data, job keys and certificates over synthetic series, on its own clock. It is skipped on
 * machines without that program.
 */
import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { keysWarningShare } from '../../../proto/job-summary.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { repositoryRoot } from '../../project/repository.js';

const isThere = spawnSync('promtool', ['--version']).status === 0;
const skip = isThere ? false : 'promtool is not installed';

/** One sample per minute, for three hours. */
const constant = (series: string, value: number) => ({ series, values: `${value}+0x180` });

/** Two logs with 1 GiB each. They share the disk of n1 only if `shardNode` is n1. */
function spare(job: string, gibibytes: number, shardNode: string) {
  return [`job="${job}",instance="n1"`, `job="${job}",instance="${shardNode}",log="shard"`].flatMap(
    (labels) => [
      constant(`loglog_server_is_leader{${labels}}`, 1),
      constant(`loglog_space_live_bytes{${labels}}`, 2 ** 30),
      constant(`loglog_space_spare_bytes{${labels}}`, Math.round(gibibytes * 2 ** 30)),
    ],
  );
}

function reclaimable(job: string, bytes: number, isHeld: number) {
  return [
    constant(`loglog_space_reclaimable_bytes{job="${job}"}`, bytes),
    constant(`loglog_space_is_held{job="${job}"}`, isHeld),
  ];
}

const series = [
  ...spare('low', 1.4, 'n1'),
  ...spare('ample', 1.6, 'n1'),
  ...spare('spread', 1.4, 'n2'),
  ...reclaimable('held', 2 ** 31, 1),
  ...reclaimable('small', 2 ** 29, 1),
  ...reclaimable('kept', 2 ** 31, 0),
  constant('loglog_group_missed_bytes_total{job="earlier",group="g"}', 1000),
  // Data is missed in the tenth minute.
  { series: 'loglog_group_missed_bytes_total{job="missing",group="g"}', values: '0+0x9 500+0x170' },
  constant('loglog_job_keys_used_ratio{job="few"}', keysWarningShare - 0.01),
  // The clock of promtool starts in 1970. This certificate has 14 days left after an hour.
  constant('loglog_certificate_expiry_timestamp_seconds{job="old"}', 14 * 86_400 + 3600),
  constant('loglog_certificate_expiry_timestamp_seconds{job="secret"}', 253_402_300_799),
  // Both nodes report the same store, which is cleaned after half an hour.
  ...['n1', 'n2'].map((instance) => ({
    series: `loglog_job_keys_used_ratio{job="many",instance="${instance}"}`,
    values: `${keysWarningShare}+0x30 0.1+0x149`,
  })),
];

const low = '{alertname="LogLogSpareSpaceLow",job="low"}';
const held = '{alertname="LogLogSpaceHeld",job="held"}';
const missing = '{alertname="LogLogGroupMissesData",job="missing"}';
const keys = '{alertname="LogLogJobKeysHigh",job="many"}';
const expiring = '{alertname="LogLogCertificateExpires",job="old"}';
const firingByMinute = {
  4: [],
  6: [low, keys],
  11: [low, missing, keys],
  59: [low, missing],
  72: [low, held, expiring],
};

t.test(
  'the alerts on space, missed data, job keys and certificates fire at their thresholds',
  { skip },
  async (t) => {
    const expectations = Object.entries(firingByMinute).map(([minute, alerts]) => ({
      expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})',
      eval_time: `${minute}m`,
      exp_samples: alerts.map((labels) => ({ labels, value: 1 })),
    }));
    // JSON is YAML.
    const file = join(await temporaryDirectory(t), 'tests.yml');
    const settings = {
      rule_files: [join(repositoryRoot, 'deploy', 'alerts.yml')],
      tests: [{ interval: '1m', input_series: series, promql_expr_test: expectations }],
    };
    await writeFile(file, JSON.stringify(settings));
    const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], {
      encoding: 'utf8',
    });
    t.equal(status, 0, 'promtool passes', { stdout, stderr });
    t.match(stdout, 'SUCCESS');
  },
);
