/** The image and the StatefulSet in deploy/, without Kubernetes: processes that are told the same as its pods. */
import { Command } from 'commander';
import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { spawn } from 'node:child_process';
import { rename, writeFile } from 'node:fs/promises';
import { get } from 'node:https';
import { join } from 'node:path';
import t from 'tap';
import { parseAllDocuments } from 'yaml';
import { Configuration, variableOf } from '../../cli/serve/configuration.js';
import { localHost } from '../../cli/serve/local-cluster.js';
import { nodeOptions, processOptions } from '../../cli/serve/serve-options.js';
import { connect } from '../../index.js';
import type { NodeOptions } from '../../server/index.js';
import { checkNode } from '../../server/index.js';
import { resultOf } from '../cli/shell.js';
import { TestAuthority } from '../support/certificates.js';
import { untilCommand } from '../support/embedded-cluster.js';
import { freeBasePort } from '../support/ports.js';
import { owned } from '../support/processes.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';
import { readText } from '../project/repository.js';

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string; readonly scheme: string };
}

interface Container {
  readonly command: readonly string[];
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
  }[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
}

const dockerfile = readText('deploy/Dockerfile');
const [, , statefulSet] = parseAllDocuments(readText('deploy/kubernetes.yaml'));
const container = statefulSet?.toJS().spec.template.spec.containers[0] as Container;
const names = ['loglog-0', 'loglog-1', 'loglog-2'];
const added = 'loglog-3';

const authority = await TestAuthority.create(t, 'loglog');
const certificates = await authority.nodes(...names);
/** Where the secret is in a pod, and what stands for it here. */
const secret: Readonly<Record<string, string>> = {
  '/etc/loglog/cert.pem': certificates.cert,
  '/etc/loglog/key.pem': certificates.key,
  '/etc/loglog/ca.pem': certificates.ca,
};

/** The variables of a pod. */
function variablesOf(name: string): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const [, key = '', value = ''] of dockerfile.matchAll(/^ENV (\w+)=(.*)$/gm)) {
    variables[key] = value;
  }
  for (const { name: key, value = '', valueFrom } of container.env) {
    const field = valueFrom?.fieldRef.fieldPath === 'metadata.name' ? name : 'default';
    // A value can use the variables before it.
    const text = value.replace(/\$\((\w+)\)/g, (same, other) => variables[other] ?? same);
    variables[key] = secret[text] ?? (valueFrom === undefined ? text : field);
  }
  return variables;
}

t.test('the settings of the pods exist and are valid', async (t) => {
  for (const name of names) {
    const variables = variablesOf(name);
    const configuration = new Configuration(new Command(), nodeOptions, processOptions);
    configuration.complete(['id', 'data', 'listen', 'peers'], variables);
    const known = configuration.options.map(variableOf);
    const unknown = Object.keys(variables).filter((variable) => !known.includes(variable));
    t.same(unknown, [
      'NODE_ENV',
      'UV_THREADPOOL_SIZE',
      'NAMESPACE',
      'DOMAIN',
      'LOGLOG_CLUSTER',
      'JOIN',
    ]);
    const options = configuration.valuesOf(nodeOptions) as unknown as NodeOptions;
    await checkNode({ ...options, directory: t.testdirName });
  }
});

t.test('the pods become a cluster, scale out and in, and stop', async (t) => {
  const data = await temporaryDirectory(t);
  const pods = [...names, added];
  const base = await freeBasePort(pods.length);
  // Pods have the same ports at different addresses. Here it is the other way round.
  const portOf = (name: string, port: number): number =>
    base +
    10 * pods.indexOf(name) +
    container.ports.findIndex(({ containerPort }) => containerPort === port);
  const localized = (name: string, text: string): string =>
    text
      .replace('[::]', name)
      .replace(
        /([\w-]+)[\w.-]*:(\d+)/g,
        (_, host: string, port: string) => `${localHost}:${portOf(host, Number(port))}`,
      )
      .replace('`:7601', `\`:${portOf(name, 7601)}`);
  const programs = {
    loglog: `exec "${process.execPath}" "${loglogProgram}" "$@"`,
    hostname: `echo ${localHost}`,
  };
  for (const [name, script] of Object.entries(programs)) {
    await writeFile(join(data, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }
  const runIn = (name: string, command: readonly string[]): ChildProcessWithoutNullStreams => {
    const env: NodeJS.ProcessEnv = { PATH: `${data}:${process.env['PATH']}` };
    for (const [key, value] of Object.entries(variablesOf(name))) env[key] = localized(name, value);
    env['NODE_COMPILE_CACHE'] = process.env['NODE_COMPILE_CACHE'];
    env['LOGLOG_DATA'] = join(data, name);
    const [program = '', ...args] = command.map((word) => localized(name, word));
    return owned(t, spawn(program, args, { env }));
  };
  /** Returns the function that stops the pod. */
  const start = (name: string, command = container.command): (() => Promise<void>) => {
    const node = runIn(name, command);
    const result = resultOf(node);
    return async () => {
      node.kill('SIGTERM');
      t.has(await result, { status: 0 }, `${name} stops`);
    };
  };
  /** As `kubectl exec loglog-0 -- COMMAND`. */
  const exec = async (command: string): Promise<void> => {
    const { status, stderr } = await resultOf(runIn('loglog-0', command.split(' ')));
    t.equal(status, 0, command, { stderr });
  };
  /** As Kubernetes asks: without a certificate, and without checking that of the pod. */
  const answers = (name: string, { httpGet: { path, port, scheme } }: Probe) => {
    const found = container.ports.find((each) => each.name === port);
    const url = `${scheme.toLowerCase()}://${localHost}:${portOf(name, found?.containerPort ?? 0)}${path}`;
    return new Promise<boolean>((resolve) => {
      get(url, { rejectUnauthorized: false, agent: false }, (response) => {
        response.resume();
        resolve(response.statusCode === 200);
      }).on('error', () => resolve(false));
    });
  };
  const imageCommand = ['ENTRYPOINT', 'CMD'].flatMap((instruction) => {
    const [, list = ''] = new RegExp(`^${instruction} (.*)$`, 'm').exec(dockerfile) ?? [];
    return JSON.parse(list) as string[];
  });
  const stops = [start('loglog-0'), start('loglog-1', imageCommand), start('loglog-2')];
  for (const name of names) {
    await untilCommand(`${name} to be ready`, () => answers(name, container.readinessProbe));
    t.ok(await answers(name, container.livenessProbe), `${name} is ready and alive`);
  }
  const logs = ['orders', 'audit'];
  const timeoutMs = 120_000;
  const client = await connect(`${localHost}:${base}`, { tls: certificates, timeoutMs });
  t.teardown(() => client.close());
  await Promise.all(logs.map((log) => client.logs.create(log, { timeoutMs })));
  for (const log of logs) await client.log(log).append('kept');

  await authority.nodes(...pods).then(async ({ cert, key }) => {
    await rename(key, certificates.key);
    await rename(cert, certificates.cert);
  });
  const stopAdded = start(added);
  await untilCommand('the new pod to run', () => answers(added, container.livenessProbe));
  // The probe succeeds while the node is still starting, and the leader waits only five seconds for it.
  await untilCommand('the new pod to be added', async () => {
    const command =
      'loglog members add loglog-3=loglog-3.loglog.default.svc.cluster.local:7601'.split(' ');
    const { status, stderr } = await resultOf(runIn('loglog-0', command));
    if (status !== 0 && !/does not respond/.test(stderr)) t.fail(stderr);
    return status === 0;
  });
  await untilCommand('the new pod to be ready', () => answers(added, container.readinessProbe));
  // The other nodes learn within a second that the pod can take replicas.
  await untilCommand('a replica on the new pod', async () => {
    await exec('loglog logs rebalance');
    return (await client.logs.list()).logs.some(({ nodes }) => nodes.includes(added));
  });

  await exec('loglog logs drain loglog-3');
  await exec('loglog members remove loglog-3');
  await stopAdded();
  await untilCommand(
    'a healthy cluster',
    async () => (await resultOf(runIn('loglog-0', ['loglog', 'health']))).status === 0,
  );
  const entries: string[] = [];
  for (const log of logs) {
    for await (const { data } of client.log(log).read()) entries.push(data.toString());
  }
  t.same(entries, ['kept', 'kept']);
  await Promise.all(stops.map((stop) => stop()));
});
