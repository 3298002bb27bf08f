/** The image and the StatefulSet in deploy/, without Kubernetes: processes that are told the same as its pods. */
import { Command } from 'commander';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { get } from 'node:https';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { parseAllDocuments } from 'yaml';
import { Configuration, variableOf } from '../../cli/configuration.js';
import { freeBasePort, localHost, mainFile } from '../../cli/local-cluster.js';
import { nodeOptions, processOptions } from '../../cli/serve-options.js';
import type { NodeOptions } from '../../server/index.js';
import { checkNode } from '../../server/index.js';
import { TestAuthority } from '../harness/certificates.js';
import { owned } from '../harness/processes.js';
import { temporaryDirectory } from '../harness/temporary.js';
import { readText } from '../project/repository.js';

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string; readonly scheme: string };
}

interface Container {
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

const certificates = await (await TestAuthority.create(t, 'loglog')).nodes(...names);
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
    t.same(unknown, ['NAMESPACE', 'LOGLOG_CLUSTER']);
    const options = configuration.valuesOf(nodeOptions) as unknown as NodeOptions;
    await checkNode({ ...options, directory: t.testdirName });
  }
});

t.test('the pods become a cluster, say that they are ready, and stop', async (t) => {
  const data = await temporaryDirectory(t);
  const base = await freeBasePort(names.length);
  // Pods have the same ports at different addresses. Here it is the other way round.
  const addressOf = (name: string, port: number) => {
    const index = container.ports.findIndex(({ containerPort }) => containerPort === port);
    return `${localHost}:${base + 10 * names.indexOf(name) + index}`;
  };
  const [program, ...args] = ['ENTRYPOINT', 'CMD'].flatMap((instruction) => {
    const [, list = ''] = new RegExp(`^${instruction} (.*)$`, 'm').exec(dockerfile) ?? [];
    return JSON.parse(list) as string[];
  });
  t.equal(program, 'loglog');
  const nodes = names.map((name) => {
    const env: NodeJS.ProcessEnv = { PATH: process.env['PATH'] };
    for (const [key, value] of Object.entries(variablesOf(name))) {
      env[key] = value.replace(/([\w-]+)[\w.-]*:(\d+)/g, (_, host: string, port: string) =>
        addressOf(host === '0' ? name : host, Number(port)),
      );
    }
    env['LOGLOG_DATA'] = join(data, name);
    const node = spawn(process.execPath, [mainFile, ...args], { env, stdio: 'ignore' });
    return owned(t, node);
  });
  /** As Kubernetes asks: without a certificate, and without checking that of the pod. */
  const answers = (name: string, { httpGet: { path, port, scheme } }: Probe) => {
    const found = container.ports.find((each) => each.name === port);
    const url = `${scheme.toLowerCase()}://${addressOf(name, found?.containerPort ?? 0)}${path}`;
    return new Promise<boolean>((resolve) => {
      get(url, { rejectUnauthorized: false, agent: false }, (response) => {
        response.resume();
        resolve(response.statusCode === 200);
      }).on('error', () => resolve(false));
    });
  };
  for (const name of names) {
    while (!(await answers(name, container.readinessProbe))) await sleep(50);
    t.ok(await answers(name, container.livenessProbe), `${name} is ready and alive`);
  }
  const ended = nodes.map((node) => once(node, 'exit'));
  for (const node of nodes) node.kill('SIGTERM');
  for (const end of ended) t.same(await end, [0, null]);
});
