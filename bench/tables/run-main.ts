/** The process of one run of `npm run bench -- tables`. It writes its turns to a file. */
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { Command } from 'commander';
import { runProgram } from '../command.js';
import type { Defer } from '../jobs/backends.js';
import { inDirectory } from '../run.js';
import type { TableName } from './layout.js';
import { measurements } from './measurements.js';

const [name, parent, output, clients] = process.argv.slice(2) as [
  TableName,
  string,
  string,
  string,
];

await runProgram(
  new Command().arguments('<table> <directory> <output> <clients>'),
  (_flags, signal) =>
    inDirectory(name === 'emulated' ? tmpdir() : parent, name, async (directory) => {
      const stops: Parameters<Defer>[0][] = [];
      const defer: Defer = (stop) => stops.unshift(stop);
      try {
        writeFileSync(
          output,
          JSON.stringify(await measurements[name]({ directory, defer, signal, clients })),
        );
      } finally {
        for (const stop of stops) await stop();
      }
    }),
  // These stand for an application, which runs with V8's default flags.
  { tunesV8: name === 'log' || name === 'http' },
);
