/**
 * Chooses a client's HTTP proxy from the environment. A connection with TLS counts as HTTPS, and any other as HTTP. The
 * names of the variables are those that curl and Node.js both read, and `no_proxy` may have the syntax of either.
 */
import { BlockList, isIP } from 'node:net';
import { unescape } from 'node:querystring';
import type { HostPort } from '../../common/parse/address.js';
import { isLoopback, splitAddress } from '../../common/parse/address.js';

export type Variables = Readonly<Record<string, string | undefined>>;

export interface HttpProxy {
  /** `host:port` */
  readonly address: string;
  /** `user:password` */
  readonly credentials: string | undefined;
}

export interface ProxyChoice {
  /** Absent for a direct connection. */
  readonly proxy?: HttpProxy;
  /** What to check if the connection fails. It has no value of a variable, which may contain a password. */
  readonly advice?: string;
}

/** Each list is in the order of precedence. */
const secureNames = ['https_proxy', 'HTTPS_PROXY'];
const plainNames = ['http_proxy'];
const bypassNames = ['no_grpc_proxy', 'no_proxy', 'NO_PROXY'];

export function chooseProxy(
  target: HostPort,
  isSecure: boolean,
  variables: Variables,
): ProxyChoice {
  const firstSet = (names: readonly string[]) => names.find((name) => variables[name]?.trim());
  const bypassName = firstSet(bypassNames) ?? 'no_proxy';
  const bypassed = variables[bypassName]?.toLowerCase().match(/[^\s,]+/g) ?? [];
  // Through a proxy, a loopback address would lead to the wrong host.
  if (isLoopback(target) || bypassed.some((entry) => matches(entry, target))) return {};
  const [own, others] = isSecure ? [secureNames, plainNames] : [plainNames, secureNames];
  const name = firstSet(['grpc_proxy', ...own]);
  if (name === undefined) {
    const other = firstSet(others);
    if (other === undefined) return {};
    const kind = isSecure ? 'with TLS' : 'without TLS';
    return { advice: `a connection ${kind} ignores ${other}; if it needs a proxy, set ${own[0]}` };
  }
  const proxy = parseProxy(variables[name]?.trim() ?? '');
  if (proxy === undefined) return { advice: `${name} is ignored, because it is no http:// URL` };
  return { proxy, advice: `check ${name}, or add ${target.host} to ${bypassName}` };
}

function parseProxy(text: string): HttpProxy | undefined {
  const full = text.includes('://') ? text : `http://${text}`;
  if (!URL.canParse(full)) return undefined;
  const { protocol, hostname, port, username, password } = new URL(full);
  if (protocol !== 'http:') return undefined;
  const credentials = username === '' ? undefined : `${unescape(username)}:${unescape(password)}`;
  return { address: `${hostname}:${port || 80}`, credentials };
}

/** Whether an entry of `no_proxy` covers the target. A name also covers its subdomains, and is never resolved. */
function matches(entry: string, target: HostPort): boolean {
  if (entry === '*') return true;
  const { host: pattern, port } = splitAddress(entry) ?? { host: entry, port: target.port };
  if (port !== target.port) return false;
  if (isIP(target.host) !== 0) return coversIp(pattern.replace(/^\[(.*)\]/, '$1'), target.host);
  const domain = pattern.replace(/^\*?\.|\.$/g, '');
  return `.${target.host.toLowerCase().replace(/\.$/, '')}`.endsWith(`.${domain}`);
}

/** The pattern is an address, a subnet such as `10.0.0.0/8`, or a range such as `10.0.0.1-10.0.0.9`. */
function coversIp(pattern: string, ip: string): boolean {
  const [, first = '', bits, last = first] = /^([^/-]+)(?:\/(\d+)|-(.+))?$/.exec(pattern) ?? [];
  const family = isIP(ip) === 4 ? 'ipv4' : 'ipv6';
  const list = new BlockList();
  try {
    if (bits === undefined) list.addRange(first, last, family);
    else list.addSubnet(first, Number(bits), family);
  } catch {
    // The entry is a name, belongs to the other family, or is malformed.
    return false;
  }
  return list.check(ip, family);
}
