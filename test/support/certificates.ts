/** Certificates of a cluster whose nodes listen on this machine. */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { mkdir, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { connect as connectSocket } from 'node:tls';
import type { Test } from 'tap';
import type { CertifiedKey } from '../../common/certificate-authority.js';
import { CertificateAuthority } from '../../common/certificate-authority.js';
import { temporaryDirectory } from './temporary.js';

export type CertificateFiles = Readonly<Record<'cert' | 'key' | 'ca', string>>;

export class TestAuthority {
  readonly directory: string;
  readonly #ca: string;
  readonly #authority: CertificateAuthority;

  static async create(t: Pick<Test, 'teardown'>, clusterName = 'test'): Promise<TestAuthority> {
    return TestAuthority.createIn(await temporaryDirectory(t), clusterName);
  }

  static async createIn(directory: string, clusterName: string): Promise<TestAuthority> {
    const own = await CertificateAuthority.create(clusterName, 1);
    await mkdir(directory, { recursive: true });
    const ca = join(directory, 'ca.pem');
    await writeFile(ca, own.certificate);
    return new TestAuthority(directory, ca, await CertificateAuthority.open(own));
  }

  private constructor(directory: string, ca: string, authority: CertificateAuthority) {
    this.directory = directory;
    this.#ca = ca;
    this.#authority = authority;
  }

  async nodes(...ids: readonly string[]): Promise<CertificateFiles> {
    const hosts = ['localhost', '127.0.0.1'];
    return this.#save(ids.join('_'), await this.#authority.certifyNodes(ids, hosts, 1));
  }

  async client(name: string): Promise<CertificateFiles> {
    return this.#save(name, await this.#authority.certifyClient(name, 1));
  }

  /** Replaces an earlier one of the same name. */
  async #save(name: string, { certificate, key }: CertifiedKey): Promise<CertificateFiles> {
    const files = {
      cert: join(this.directory, `${name}.pem`),
      key: join(this.directory, `${name}-key.pem`),
      ca: this.#ca,
    };
    await writeFile(`${files.key}.new`, key);
    await rename(`${files.key}.new`, files.key);
    await writeFile(`${files.cert}.new`, certificate);
    await rename(`${files.cert}.new`, files.cert);
    return files;
  }
}

/** The serial number of the certificate that a server presents to a new connection. */
export function serialNumberAt(
  address: string,
  { cert, key, ca }: CertificateFiles,
): Promise<string> {
  const [host = '', port] = address.split(':');
  return new Promise((resolve, reject) => {
    const socket = connectSocket({
      host,
      port: Number(port),
      cert: readFileSync(cert),
      key: readFileSync(key),
      ca: readFileSync(ca),
      ALPNProtocols: ['h2', 'http/1.1'],
    });
    socket.once('error', reject);
    socket.once('secureConnect', () => {
      resolve(socket.getPeerCertificate().serialNumber);
      socket.destroy();
    });
  });
}

export function serialNumberIn(file: string): string {
  return new X509Certificate(readFileSync(file)).serialNumber;
}
