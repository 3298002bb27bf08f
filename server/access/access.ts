/**
 * Who calls, and what the file of `access` lets them do. Rights are looked up at every call, so a change of the file
 * counts at once.
 */
import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Caller } from '../../common/caller.js';
import { namesOfPeer } from '../../common/certificate-names.js';
import type { Clock, Timer } from '../../common/clock.js';
import type { LiveFiles } from '../../common/live-files.js';
import type { Logger } from '../../common/logger.js';
import { withKind } from '../../common/logger.js';
import type { Metrics } from '../../common/metrics.js';
import { LogLogError } from '../../proto/errors.js';
import type { ClientRules } from './client-rules.js';
import { everyLog, rights } from './client-rules.js';
import { ClientUsage } from './client-usage.js';
import type { LiveRules } from './live-rules.js';
import type { RulesLookup } from './principal.js';
import { Principal } from './principal.js';
import type { SharedUsage } from './shared-usage.js';
import type { Claims } from './web-tokens.js';

export interface AccessOptions {
  readonly file?: string | undefined;
  /** How the names begin that nodes of this cluster have in their certificates. */
  readonly nodeUris: string;
  /** Set on a node with a secret. A certificate with this name has all permissions, like that of a node. */
  readonly secretHolderUri?: string | undefined;
  /** Without a file, whoever has a certificate of the authority may do everything, and nobody else. */
  readonly asksForCertificate: boolean;
  /** Set if other threads serve the same clients. */
  readonly sharedUsage?: SharedUsage | undefined;
  /** Called for each denied call or connection. */
  readonly onDenied?: (() => void) | undefined;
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
  readonly #known = new WeakMap<Socket, Pick<Caller, 'authorization'> & { principal: Principal }>();
  /** With streams that are open. */
  readonly #principals = new Set<Principal>();
  #timer: Timer | undefined;
  #denials = 0;
  #streamDenials = (): number => 0;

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
    metrics.total(
      { name: 'server_denied_calls_total', help },
      () => this.#denials + this.#streamDenials(),
    );
  }

  /** Adds the denials of the streams' port, which has its own `Access` on each thread, to the metric. */
  includeStreamDenials(count: () => number): void {
    this.#streamDenials = count;
  }

  /** For metrics over HTTP. Throws UNAUTHENTICATED or PERMISSION_DENIED. */
  async checkObserver({ socket, headers }: IncomingMessage): Promise<void> {
    const principal = await this.identify({ socket, authorization: headers.authorization });
    principal.demand('read metrics', 'observe');
  }

  /** Throws UNAUTHENTICATED. A promise only if somebody else has to be asked. */
  identify(caller: Caller): Principal | Promise<Principal> {
    const known = this.#known.get(caller.socket);
    if (known !== undefined && known.authorization === caller.authorization) return known.principal;
    try {
      const currentRules = this.#rulesOf(caller);
      if (!(currentRules instanceof Promise)) return this.#admit(caller, currentRules);
      return currentRules.then(
        (found) => this.#admit(caller, found),
        (error: unknown) => this.#deny(caller, error),
      );
    } catch (error) {
      return this.#deny(caller, error);
    }
  }

  #admit({ socket, authorization }: Caller, currentRules: RulesLookup): Principal {
    const { logger, clock } = this.#options;
    const principal = new Principal({
      address: socket.remoteAddress ?? '',
      currentRules,
      usageOf: (rules) => {
        const usage = this.#usages.get(rules) ?? this.#newUsage(rules);
        this.#usages.set(rules, usage);
        usage.connect(socket, rules);
        return usage;
      },
      onStreams: (principal, count) => {
        if (count > 0) this.#principals.add(principal);
        else this.#principals.delete(principal);
      },
      onDenied: () => this.#countDenial(),
      clock,
      logger,
    });
    this.#known.set(socket, { authorization, principal });
    return principal;
  }

  #newUsage({ name, limits }: ClientRules): ClientUsage {
    const { clock, sharedUsage } = this.#options;
    if (Object.keys(limits).length === 0) return new ClientUsage(clock);
    return new ClientUsage(clock, sharedUsage?.countersOf(`${this.#rules?.version} ${name}`));
  }

  #countDenial(): void {
    this.#denials += 1;
    this.#options.onDenied?.();
  }

  #deny({ socket }: Caller, error: unknown): never {
    const reason = error instanceof Error ? error.message : String(error);
    this.#countDenial();
    this.#options.logger.warn(
      withKind('routine', { address: socket.remoteAddress, reason }),
      'denied',
    );
    throw error;
  }

  #rulesOf({ socket, authorization }: Caller): RulesLookup | Promise<RulesLookup> {
    const names = namesOfPeer(socket);
    if (this.#rules === undefined && (names !== undefined || !this.#options.asksForCertificate)) {
      const rules = everything(names?.commonName ?? 'anybody');
      return () => rules;
    }
    const token = /^Bearer (.+)$/i.exec(authorization ?? '')?.[1];
    if (token !== undefined) return this.#rulesOfToken(token);
    if (names === undefined) {
      const message = 'authentication required: connect with a certificate or a token';
      throw new LogLogError('UNAUTHENTICATED', message);
    }
    const { commonName, uris } = names;
    const { nodeUris, secretHolderUri } = this.#options;
    if (uris.some((uri) => uri.startsWith(nodeUris) || uri === secretHolderUri)) {
      const rules = everything(commonName);
      return () => rules;
    }
    return () => this.#rules?.content.clients.get(commonName);
  }

  #rulesOfToken(token: string): RulesLookup | Promise<RulesLookup> {
    const webTokens = this.#rules?.content.webTokens;
    if (webTokens === undefined || token.split('.').length !== 3) {
      const hash = createHash('sha256').update(token).digest('hex');
      return () => this.#rules?.content.tokens.get(hash);
    }
    const claims = webTokens.verify(token);
    return claims instanceof Promise
      ? claims.then((found) => this.#rulesOfClaims(found))
      : this.#rulesOfClaims(claims);
  }

  /** The file can say more or less about somebody than the token does. */
  #rulesOfClaims({ rules, scopeProblem, expiresMs }: Claims): RulesLookup {
    return () => {
      const { clients, webTokens } = this.#rules?.content ?? {};
      const hasEnded = this.#options.clock.wallMs() >= expiresMs || webTokens === undefined;
      if (hasEnded) return undefined;
      const listed = clients?.get(rules.name);
      if (listed === undefined && scopeProblem !== undefined)
        throw new LogLogError('UNAUTHENTICATED', scopeProblem);
      return listed ?? rules;
    };
  }

  #refreshLater(): void {
    this.#timer = this.#options.clock.after(refreshIntervalMs, () => {
      this.#rules?.refresh();
      this.#rules?.content.webTokens?.refresh();
      for (const principal of this.#principals) principal.checkStreams();
      this.#refreshLater();
    });
  }
}
