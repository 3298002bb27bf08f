/**
 * Who calls, and what the file of `access` lets them do. Rights are looked up at every call, so a change of the file
 * counts at once.
 */
import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Caller } from '../../common/caller.js';
import { namesOfPeer } from '../../common/certificates.js';
import type { Clock, Timer } from '../../common/clock.js';
import type { LiveFiles } from '../../common/live-files.js';
import type { Logger } from '../../common/logger.js';
import type { Metrics } from '../../common/metrics.js';
import { LogLogError } from '../../proto/errors.js';
import type { ClientRules } from './client-rules.js';
import { everyLog, rights } from './client-rules.js';
import { ClientUsage } from './client-usage.js';
import type { LiveRules } from './live-rules.js';
import type { Standing } from './visitor.js';
import { Visitor } from './visitor.js';
import type { Claims } from './web-tokens.js';

export interface AccessOptions {
  readonly file?: string | undefined;
  /** How the names begin that nodes of this cluster have in their certificates. */
  readonly nodeUris: string;
  /** Without a file, whoever has a certificate of the authority may do everything, and nobody else. */
  readonly asksForCertificate: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

const refreshIntervalMs = 1000;

const everything = (name: string): ClientRules => ({
  name,
  rights: new Set(rights),
  logs: [everyLog],
  limits: {},
});

export class Access {
  readonly #options: AccessOptions;
  readonly #rules: LiveFiles<LiveRules> | undefined;
  /** Forgotten with the rules: limits count from the last change of the file. */
  readonly #usages = new WeakMap<ClientRules, ClientUsage>();
  /** Whoever called last on a connection mostly calls again. */
  readonly #known = new WeakMap<Socket, Pick<Caller, 'authorization'> & { visitor: Visitor }>();
  /** With streams that are open. */
  readonly #visitors = new Set<Visitor>();
  #timer: Timer | undefined;
  #denials = 0;

  /** Throws CONFIG_INVALID if the file has a mistake. */
  static async open(options: AccessOptions): Promise<Access> {
    const { file, clock, logger } = options;
    if (file === undefined) return new Access(options, undefined);
    // What reads the file takes a fifth as long to load as all of the node.
    const { openRules } = await import('./live-rules.js');
    return new Access(options, openRules(file, clock, logger));
  }

  private constructor(options: AccessOptions, rules: LiveFiles<LiveRules> | undefined) {
    this.#options = options;
    this.#rules = rules;
    if (rules !== undefined) this.#refreshLater();
  }

  /** False if every caller has all permissions. */
  get authenticates(): boolean {
    return this.#rules !== undefined || this.#options.asksForCertificate;
  }

  close(): void {
    this.#timer?.cancel();
  }

  /** Calls and connections that were denied are one of the metrics of the node. */
  countIn(metrics: Metrics): void {
    const help = 'Client calls and connections rejected by authentication or access control.';
    metrics.total({ name: 'server_denied_calls_total', help }, () => this.#denials);
  }

  /** For metrics over HTTP. Throws UNAUTHENTICATED or PERMISSION_DENIED. */
  async checkObserver({ socket, headers }: IncomingMessage): Promise<void> {
    const visitor = await this.identify({ socket, authorization: headers.authorization });
    visitor.demand('read metrics', 'observe');
  }

  /** Throws UNAUTHENTICATED. A promise only if somebody else has to be asked. */
  identify(caller: Caller): Visitor | Promise<Visitor> {
    const known = this.#known.get(caller.socket);
    if (known !== undefined && known.authorization === caller.authorization) return known.visitor;
    try {
      const standing = this.#standingOf(caller);
      if (!(standing instanceof Promise)) return this.#admit(caller, standing);
      return standing.then(
        (found) => this.#admit(caller, found),
        (error: unknown) => this.#deny(caller, error),
      );
    } catch (error) {
      return this.#deny(caller, error);
    }
  }

  #admit({ socket, authorization }: Caller, standing: Standing): Visitor {
    const { logger, clock } = this.#options;
    const visitor = new Visitor({
      address: socket.remoteAddress ?? '',
      standing,
      usageOf: (rules) => {
        const usage = this.#usages.get(rules) ?? new ClientUsage(clock);
        this.#usages.set(rules, usage);
        usage.connect(socket, rules);
        return usage;
      },
      onStreams: (visitor, count) => {
        if (count > 0) this.#visitors.add(visitor);
        else this.#visitors.delete(visitor);
      },
      onDenied: () => (this.#denials += 1),
      clock,
      logger,
    });
    this.#known.set(socket, { authorization, visitor });
    return visitor;
  }

  #deny({ socket }: Caller, error: unknown): never {
    const reason = error instanceof Error ? error.message : String(error);
    this.#denials += 1;
    this.#options.logger.warn({ address: socket.remoteAddress, reason }, 'denied');
    throw error;
  }

  #standingOf({ socket, authorization }: Caller): Standing | Promise<Standing> {
    const names = namesOfPeer(socket);
    if (this.#rules === undefined && (names !== undefined || !this.#options.asksForCertificate)) {
      const rules = everything(names?.commonName ?? 'anybody');
      return () => rules;
    }
    const token = /^Bearer (.+)$/i.exec(authorization ?? '')?.[1];
    if (token !== undefined) return this.#standingOfToken(token);
    if (names === undefined) {
      const message = 'authentication required: connect with a certificate or a token';
      throw new LogLogError('UNAUTHENTICATED', message);
    }
    const { commonName, uris } = names;
    if (uris.some((uri) => uri.startsWith(this.#options.nodeUris))) {
      const rules = everything(commonName);
      return () => rules;
    }
    return () => this.#rules?.content.clients.get(commonName);
  }

  #standingOfToken(token: string): Standing | Promise<Standing> {
    const webTokens = this.#rules?.content.webTokens;
    if (webTokens === undefined || token.split('.').length !== 3) {
      const hash = createHash('sha256').update(token).digest('hex');
      return () => this.#rules?.content.tokens.get(hash);
    }
    const claims = webTokens.verify(token);
    return claims instanceof Promise
      ? claims.then((found) => this.#standingOfClaims(found))
      : this.#standingOfClaims(claims);
  }

  /** The file can say more or less about somebody than the token does. */
  #standingOfClaims({ rules, expiresMs }: Claims): Standing {
    return () => {
      const { clients, webTokens } = this.#rules?.content ?? {};
      const hasEnded = this.#options.clock.wallMs() >= expiresMs || webTokens === undefined;
      return hasEnded ? undefined : (clients?.get(rules.name) ?? rules);
    };
  }

  #refreshLater(): void {
    this.#timer = this.#options.clock.after(refreshIntervalMs, () => {
      this.#rules?.refresh();
      this.#rules?.content.webTokens?.refresh();
      for (const visitor of this.#visitors) visitor.checkStreams();
      this.#refreshLater();
    });
  }
}
