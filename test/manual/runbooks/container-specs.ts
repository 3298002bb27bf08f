/** What the files in deploy/ tell a container engine to run. */
import { parse, parseAllDocuments } from 'yaml';
import { readText } from '../../project/repository.js';

export interface ContainerSpec {
  /** The name under which other containers resolve it. */
  readonly name: string;
  readonly hostName: string;
  readonly command: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  readonly workingDirectory: string;
  readonly userId: string;
  readonly isReadOnly: boolean;
  /** Where its volume is mounted. */
  readonly volume: string | undefined;
  readonly graceMs: number;
  /** A command in the container, or requests from outside. All succeed once it is ready. */
  readonly probe: { readonly command: readonly string[] } | { readonly urls: readonly string[] };
}

const dockerfiles = {
  serve: readText('deploy/Dockerfile'),
  app: /^```dockerfile\n([^`]+)/m.exec(readText('docs/guide/three-hosts.md'))?.[1] ?? '',
};

/** The last stage of the Dockerfile of `loglog`, or else of the guide's application. */
function imageOf(name: string | undefined) {
  const dockerfile = name?.startsWith('loglog:') ? dockerfiles.serve : dockerfiles.app;
  const stage = dockerfile.slice(dockerfile.lastIndexOf('FROM '));
  const values = (instruction: string): string[] =>
    stage.match(new RegExp(`(?<=^${instruction} ).*`, 'gm')) ?? [];
  const PATH = '/usr/local/bin:/usr/bin:/bin';
  const assignments = values('ENV').map((each) => each.replace('$PATH', PATH).split('='));
  return {
    variables: { PATH, ...Object.fromEntries(assignments) } as Record<string, string>,
    entrypoint: JSON.parse(values('ENTRYPOINT')[0] ?? '[]') as string[],
    workingDirectory: values('WORKDIR')[0] ?? '/',
    userId: values('USER')[0] ?? '0',
  };
}

interface Service {
  readonly image?: string;
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly user?: string;
  readonly read_only: boolean;
  readonly volumes: readonly string[];
  readonly stop_grace_period: string;
  readonly healthcheck: { readonly test: readonly string[] };
}

export function composeServices(file: string, secret: string): ContainerSpec[] {
  const text = readText(`deploy/${file}`).replace(/\$\{LOGLOG_SECRET:\?.*\}/g, `'${secret}'`);
  const { services } = parse(text, { merge: true }) as { services: Record<string, Service> };
  return Object.entries(services).map(([name, service], index) => {
    const { entrypoint, variables, workingDirectory, userId } = imageOf(service.image);
    return {
      name,
      // Docker names a host after the ID of its container.
      hostName: `5f0c1e9ab27${index}`,
      command: [...entrypoint, ...service.command],
      variables: { ...variables, ...service.environment },
      workingDirectory,
      userId: service.user?.split(':')[0] ?? userId,
      isReadOnly: service.read_only,
      volume: service.volumes[0]?.split(':')[1],
      graceMs: 1000 * parseInt(service.stop_grace_period),
      probe: { command: service.healthcheck.test.slice(1) },
    };
  });
}

interface Probe {
  readonly httpGet?: { readonly path: string; readonly port: string; readonly scheme: string };
  readonly tcpSocket?: { readonly port: string };
}

interface PodContainer {
  readonly image: string;
  readonly command: readonly string[];
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: {
      readonly fieldRef?: { readonly fieldPath: string };
      readonly secretKeyRef?: { readonly name: string; readonly key: string };
    };
  }[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly startupProbe?: Probe;
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
  readonly securityContext: { readonly readOnlyRootFilesystem: boolean };
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
}

export interface PodSpec {
  readonly terminationGracePeriodSeconds: number;
  readonly securityContext: { readonly runAsUser?: number };
  readonly containers: readonly [PodContainer];
  readonly volumes?: readonly {
    readonly name: string;
    readonly secret?: { readonly secretName: string };
  }[];
}

interface StatefulSet {
  readonly serviceName: string;
  readonly replicas: number;
  readonly template: { readonly spec: PodSpec };
}

/** The pods of the StatefulSet that ends the file, in the namespace `default`. */
export function statefulSetPods(file: string, secret: string): ContainerSpec[] {
  const document = parseAllDocuments(readText(`deploy/${file}`)).at(-1);
  const { metadata, spec } = Object(document?.toJS()) as {
    metadata: { name: string };
    spec: StatefulSet;
  };
  return Array.from({ length: spec.replicas }, (_, index) =>
    containerOfPod(`${metadata.name}-${index}`, spec.serviceName, spec.template.spec, secret),
  );
}

/** Only its fully qualified name resolves. */
export function containerOfPod(
  hostName: string,
  service: string,
  pod: PodSpec,
  secret: string,
): ContainerSpec {
  const { containers, securityContext, terminationGracePeriodSeconds } = pod;
  const [container] = containers;
  const image = imageOf(container.image);
  const urlOf = ({ httpGet, tcpSocket }: Probe): string => {
    const port = container.ports.find(({ name }) => name === (httpGet ?? tcpSocket)?.port);
    return `${httpGet?.scheme ?? 'tcp'}://HOST:${port?.containerPort}${httpGet?.path ?? ''}`;
  };
  const { startupProbe, livenessProbe, readinessProbe } = container;
  const urls = [startupProbe ?? [], livenessProbe, readinessProbe].flat().map(urlOf);
  const fields: Record<string, string> = {
    'metadata.name': hostName,
    'metadata.namespace': 'default',
  };
  const variables = { ...image.variables };
  for (const { name, value, valueFrom } of container.env) {
    // A value can use the variables before it.
    const text = value?.replace(/\$\((\w+)\)/g, (same, other) => variables[other] ?? same);
    variables[name] = text ?? fields[valueFrom?.fieldRef?.fieldPath ?? ''] ?? secret;
  }
  return {
    name: `${hostName}.${service}.default.svc.cluster.local`,
    hostName,
    command: container.command,
    variables,
    workingDirectory: image.workingDirectory,
    userId: String(securityContext.runAsUser ?? image.userId),
    isReadOnly: container.securityContext.readOnlyRootFilesystem,
    volume: container.volumeMounts[0]?.mountPath,
    graceMs: 1000 * terminationGracePeriodSeconds,
    probe: { urls },
  };
}
