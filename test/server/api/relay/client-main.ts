/** Makes one held call on a stream, prints its reply, and never closes its connection. */
import { grpcTransportAs } from '../../../../client/transport/grpc-transport.js';
import { hold, openRelayStream } from './fixture.js';

const [address = '', identity = '{}'] = process.argv.slice(2);
const { service } = grpcTransportAs(JSON.parse(identity) as object).open(address);
await openRelayStream(service);
process.stdout.write((await hold(service)).payload);
