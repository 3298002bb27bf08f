/**
 * Tells gRPC clients which services and messages there are (proto/grpc/reflection/v1/reflection.proto), so
 * that tools such as grpcurl need no .proto file.
 */
import protobuf from 'protobufjs/light.js';
import { grpcStatus } from '../../proto/errors.js';
import { healthSchema, loglogSchema, reflectionSchema } from '../../proto/generated.js';
import { statusFromError } from '../../proto/grpc.js';
import { Schema } from '../../proto/wire.js';
import type { MethodEntry } from './methods.js';
import type { ServerCall } from './server-call.js';

/** Tools that are older ask for this one. Its messages are the same. */
const alphaSchema = JSON.parse(
  JSON.stringify(reflectionSchema).replace('"v1":', '"v1alpha":'),
) as typeof reflectionSchema;

/** The schemas of all services on the client port, by file name. */
const schemas = new Map([
  ['loglog/v1/loglog.proto', loglogSchema],
  ['grpc/health/v1/health.proto', healthSchema],
  ['grpc/reflection/v1/reflection.proto', reflectionSchema],
  ['grpc/reflection/v1alpha/reflection.proto', alphaSchema],
]);

interface ReflectionRequest {
  readonly host: string;
  readonly fileByFilename?: string;
  readonly fileContainingSymbol?: string;
  readonly listServices?: string;
}

interface Answer {
  readonly fileDescriptorResponse?: { readonly fileDescriptorProto: readonly Uint8Array[] };
  readonly listServicesResponse?: { readonly service: readonly { readonly name: string }[] };
  readonly errorResponse?: { readonly errorCode: number; readonly errorMessage: string };
}

const schema = new Schema(reflectionSchema, 'grpc.reflection.v1');
const requestCodec = schema.message<ReflectionRequest>('ServerReflectionRequest');
const answer = schema.message<Answer & { validHost: string; originalRequest: ReflectionRequest }>(
  'ServerReflectionResponse',
);

export function reflectionMethods(): MethodEntry[] {
  const described = new Description();
  return ['v1', 'v1alpha'].map((version) => [
    `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`,
    (call) => serveReflection(call, described),
  ]);
}

function serveReflection(call: ServerCall, described: Description): void {
  const fail = (error: unknown) => call.end(statusFromError(error));
  const reply = async (bytes: Buffer) => {
    const asked = requestCodec.decode(bytes);
    const fields = { validHost: asked.host, originalRequest: asked };
    const message = answer.encode({ ...fields, ...(await described.answer(asked)) });
    call.send(message, () => call.resume());
  };
  call.start({
    onMessage(bytes) {
      call.pause(); // until the client has taken the answer
      reply(bytes).catch(fail);
    },
    onHalfClose: () => call.end(),
    onProblem: fail,
    onCancelled: () => undefined,
  });
}

interface DescribedFile {
  readonly name: string;
  readonly bytes: Uint8Array;
  readonly root: protobuf.Root;
}

/** Made when somebody asks for the first time. */
class Description {
  #files: Promise<readonly DescribedFile[]> | undefined;

  async answer({
    fileByFilename,
    fileContainingSymbol,
    listServices,
  }: ReflectionRequest): Promise<Answer> {
    this.#files ??= describe();
    const files = await this.#files;
    if (listServices !== undefined) {
      const names = files.flatMap(({ root }) => servicesIn(root));
      return { listServicesResponse: { service: names.map((name) => ({ name })) } };
    }
    const wanted = fileByFilename ?? fileContainingSymbol ?? '';
    const found = files.find(({ name, root }) =>
      fileByFilename === undefined ? hasSymbol(root, wanted) : name === wanted,
    );
    if (found !== undefined)
      return { fileDescriptorResponse: { fileDescriptorProto: [found.bytes] } };
    const errorMessage = `unknown symbol or file '${wanted}'`;
    return { errorResponse: { errorCode: grpcStatus.NOT_FOUND, errorMessage } };
  }
}

async function describe(): Promise<DescribedFile[]> {
  const { default: descriptor } = await import('protobufjs/ext/descriptor.js');
  return [...schemas].map(([name, schema]) => {
    const root = protobuf.Root.fromJSON(schema);
    root.resolveAll();
    const [file] = root.toDescriptor('proto3').file;
    const bytes = descriptor.FileDescriptorProto.encode({ ...file, name }).finish();
    return { name, root, bytes };
  });
}

function servicesIn(namespace: protobuf.NamespaceBase): string[] {
  if (namespace instanceof protobuf.Service) return [namespace.fullName.slice(1)];
  return namespace.nestedArray.flatMap((nested) =>
    nested instanceof protobuf.Namespace ? servicesIn(nested) : [],
  );
}

/** `symbol` has its package: loglog.v1.LogLogService.Append. */
function hasSymbol(root: protobuf.Root, symbol: string): boolean {
  let found: protobuf.ReflectionObject | null = root;
  for (const name of symbol.split('.')) {
    if (!(found instanceof protobuf.Namespace)) return false;
    found = found.get(name);
  }
  return found !== null;
}
