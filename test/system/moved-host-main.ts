/** Runs in namespaces of its own. Moves a name to another address while the old one drops packets, and prints the outcome. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { grpcTransportAs } from '../../client/transport/grpc-transport.js';
import type { Connection } from '../../client/transport/transport.js';
import { withinLimits } from '../../common/call-scope.js';
import { systemClock } from '../../common/system.js';
import { GrpcServer } from '../../server/api/grpc-server.js';
import { RecordingService } from '../server/api/recording-service.js';

const [hostsFile = ''] = process.argv.slice(2);

/** Fewer seconds than any timeout of the connection takes. */
const probesMax = 15;

async function answers({ service }: Connection, probes: number): Promise<boolean> {
  for (let left = probes; left > 0; left -= 1)
    if (
      await withinLimits(systemClock, 'status', { timeoutMs: 1100 }, (signal) =>
        service.status({}, signal),
      ).catch(() => undefined)
    )
      return true;
  return false;
}

await GrpcServer.start(new RecordingService(), { host: '0.0.0.0', port: 7600 });
writeFileSync(hostsFile, '127.0.0.2 app1.internal\n');
const open = (): Connection => grpcTransportAs({}).open('app1.internal:7600');
const [connected, connecting] = [open(), open()];
await answers(connected, probesMax);
let isStreamOpen = true;
connected.service.tail(
  { offset: 0, limit: 1 },
  { onPage: () => undefined, onClose: () => void (isStreamOpen = false) },
);
const probeBoth = async (probes: number) => ({
  answered: await Promise.all([connected, connecting].map((each) => answers(each, probes))),
  isStreamOpen,
});

execFileSync('nft', [
  'table inet old { chain input { type filter hook input priority 0; ip daddr 127.0.0.2 drop; }; }',
]);
const silent = await probeBoth(3);
writeFileSync(hostsFile, '127.0.0.3 app1.internal\n');
const moved = await probeBoth(probesMax);
process.stdout.write(JSON.stringify({ silent, moved }), () => process.exit());
