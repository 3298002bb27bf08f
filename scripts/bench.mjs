// `npm run bench -- NAME [OPTIONS]`: runs one benchmark. bench/README.md describes them.
import { fileURLToPath } from 'node:url';

/** The program of each benchmark, below dist/bench/. */
const programs = new Map(
  Object.entries({
    compare: 'compare/main.js',
    cut: 'cut.js',
    projection: 'projection.js',
    erase: 'erase.js',
    'event-store': 'event-store/main.js',
    links: 'links/main.js',
    idle: 'idle.js',
    pauses: 'pauses/main.js',
    peers: 'main.js',
    single: 'single/main.js',
    soak: 'soak/main.js',
    streams: 'streams/main.js',
    'streams-memory': 'streams-memory.js',
    tables: 'tables/main.js',
    width: 'width/main.js',
  }),
);

const name = process.argv[2] ?? '';
if (!programs.has(name)) {
  console.error(
    `usage: npm run bench -- NAME [--help]\nNAME is one of: ${[...programs.keys()].join(', ')}`,
  );
  process.exit(['--help', '-h'].includes(name) ? 0 : 2);
}
const program = new URL(`../dist/bench/${programs.get(name)}`, import.meta.url);
process.argv.splice(1, 2, fileURLToPath(program));
await import(program.href);
