import t from 'tap';
import { CertificateAuthority } from '../../../common/certificate-authority.js';
import { advertisedAddress } from '../../../server/node/advertised-address.js';

t.test(
  'a node advertises the host in listen, unless its certificate has only the IP',
  async (t) => {
    const ca = await CertificateAuthority.open(await CertificateAuthority.create('test', 1));
    const advertised = async (
      host: string,
      bound: string,
      hosts?: string[],
      advertise?: string,
    ) => {
      const pem = hosts && Buffer.from((await ca.certifyNodes(['n1'], hosts, 1)).certificate);
      return advertisedAddress({ advertise, listen: { host, port: 0 } }, bound, pem);
    };
    const [name, bound] = ['app1.internal', '127.0.0.2:7600'];
    for (const hosts of [undefined, [name], [name, '127.0.0.2'], ['other.internal']])
      t.equal(await advertised(name, bound, hosts), `${name}:7600`, String(hosts));
    t.equal(await advertised(name, bound, ['127.0.0.2']), bound);
    t.equal(await advertised(name, '[::1]:7600', ['::1']), '[::1]:7600');
    t.equal(await advertised('0:0:0:0:0:0:0:1', '[::1]:7600'), '[::1]:7600');
    t.equal(await advertised('dns', bound), bound);
    t.equal(await advertised('127.0.0.2', bound, [name]), bound);
    t.equal(await advertised(name, bound, ['127.0.0.2'], 'proxy:0'), 'proxy:7600');
  },
);
