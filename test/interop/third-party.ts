/** Pinned versions of the software under test, and the programs that use it. */
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { repositoryRoot } from '../project/repository.js';

export const expressPackages = ['express@5.3.0', 'compression@1.8.2', 'cors@2.8.6', 'helmet@8.3.1'];

export const fastifyPackages = [
  'fastify@5.12.10',
  '@fastify/compress@9.2.1',
  '@fastify/cors@11.4.3',
  '@fastify/helmet@13.2.0',
];

export const nodeVersions = ['20.15.1', '22.19.0', '22.23.3', '24.21.0', '26.10.0'];

export const programsDirectory = join(repositoryRoot, 'test', 'interop', 'programs');

/** Copies a program into a project, so that it imports the packages installed there. Returns its new path. */
export async function copyProgram(name: string, project: string): Promise<string> {
  await copyFile(join(programsDirectory, name), join(project, name));
  return join(project, name);
}
