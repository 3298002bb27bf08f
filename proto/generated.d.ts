/** What scripts/build.mjs writes: the package needs no other files at run time, so it can be bundled. */
import type { INamespace } from 'protobufjs/light.js';

/** loglog/v1/loglog.proto */
export const loglogSchema: INamespace;
/** loglog/peer/v1/peer.proto */
export const peerSchema: INamespace;
/** grpc/health/v1/health.proto */
export const healthSchema: INamespace;
/** grpc/reflection/v1/reflection.proto */
export const reflectionSchema: INamespace;
/** The version in package.json. */
export const packageVersion: string;
