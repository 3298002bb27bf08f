/** An authenticated client on one connection: its permissions and its open streams. */
import type { Clock } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import { withKind } from '../../common/logger.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { ClientRules, Right } from './client-rules.js';
import { coversLog, coversStream, defaultLog, namesAreExact, seesLog } from './client-rules.js';
import type { ClientUsage } from './client-usage.js';

/** Returns the client's current rules; undefined if its credentials are no longer accepted. */
export type RulesLookup = () => ClientRules | undefined;

export interface PrincipalParts {
  readonly address: string;
  readonly currentRules: RulesLookup;
  /** Throws RESOURCE_EXHAUSTED if the client has too many connections. */
  readonly usageOf: (rules: ClientRules) => ClientUsage;
  /** Reports the principal's current number of open streams. */
  readonly onStreams: (principal: Principal, count: number) => void;
  readonly onDenied: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The rules and usage of a client whose call was authorized. */
export interface Allowed {
  readonly rules: ClientRules;
  readonly usage: ClientUsage;
}

export class Principal {
  readonly clock: Clock;
  readonly #parts: PrincipalParts;
  /** Each callback ends its stream if the permission for it has been revoked. */
  readonly #streams = new Set<() => void>();

  constructor(parts: PrincipalParts) {
    this.#parts = parts;
    this.clock = parts.clock;
  }

  /**
   * Authorizes a call. Throws and logs UNAUTHENTICATED, PERMISSION_DENIED or RESOURCE_EXHAUSTED. Without
   * `right`, every client is allowed. Requests that need the admin permission are logged in full. `log` is
   * absent for a call that concerns no log.
   */
  demand(call: string, right?: Right, log?: string, request?: object): Allowed {
    const allowed = this.#demand(call, (rules) => {
      const { name, streams } = rules;
      if (streams !== undefined) {
        const message = `client ${name} can only use its streams over HTTP`;
        throw new LogLogError('PERMISSION_DENIED', message);
      }
      checkRight(rules, call, right);
      if (log !== undefined) checkLog(rules, right, log);
    });
    const { address, logger } = this.#parts;
    if (right === 'admin') {
      logger.info(
        { client: allowed.rules.name, address, call, log, request },
        'administrative call',
      );
    }
    return allowed;
  }

  /** Requires only that the client is still known. */
  authenticate(call: string): Allowed {
    return this.#demand(call, () => undefined);
  }

  #demand(call: string, check: (rules: ClientRules) => void): Allowed {
    const { address, logger } = this.#parts;
    let client: string | undefined;
    try {
      const rules = this.#parts.currentRules();
      client = rules?.name;
      if (rules === undefined) {
        const message =
          'no client in the access file has this certificate or token; ask the operators of the cluster';
        throw new LogLogError('UNAUTHENTICATED', message);
      }
      check(rules);
      return { rules, usage: this.#parts.usageOf(rules) };
    } catch (error) {
      this.#parts.onDenied();
      logger.warn(
        withKind('routine', { client, address, call, reason: asLogLogError(error).message }),
        'denied',
      );
      throw error;
    }
  }

  /** Authorizes an HTTP request for a named stream. `path` is its name, or a prefix followed by `*`. */
  demandNamed(call: string, right: Right, path: string): Allowed {
    return this.#demand(call, (rules) => {
      const { name } = rules;
      if (!coversStream(rules, path)) {
        throw new LogLogError(
          'PERMISSION_DENIED',
          `client ${name} cannot use stream ${path}; in its 'streams', ${namesAreExact}`,
        );
      }
      checkRight(rules, call, right);
      // Streams belong to the default log, wherever their shards are.
      checkLog(rules, right, defaultLog);
    });
  }

  /**
   * Like `demand`, for a stream, which is closed if the permission is revoked. Call the returned function
   * when the stream has closed.
   */
  demandStream(
    call: string,
    right: Right | undefined,
    log: string,
    end: (error: LogLogError) => void,
  ): Allowed & { readonly onClose: () => void } {
    const allowed = this.demand(call, right, log);
    const leave = allowed.usage.openStream(allowed.rules);
    const check = () => {
      try {
        this.demand(call, right, log);
      } catch (error) {
        const problem = asLogLogError(error);
        end(problem.code === 'UNAUTHENTICATED' ? newTokenWanted() : problem);
      }
    };
    this.#streams.add(check);
    this.#parts.onStreams(this, this.#streams.size);
    const onClose = () => {
      leave();
      this.#streams.delete(check);
      this.#parts.onStreams(this, this.#streams.size);
    };
    return { ...allowed, onClose };
  }

  checkStreams(): void {
    for (const check of this.#streams) check();
  }
}

/**
 * Makes the client reopen the stream, usually with a renewed token. If the token is the same, it gets the
 * real error then.
 */
function newTokenWanted(): LogLogError {
  return new LogLogError(
    'UNAVAILABLE',
    'the token or certificate of this stream has expired or was revoked',
  );
}

function checkRight({ name, rights }: ClientRules, call: string, right?: Right): void {
  if (right === undefined || rights.has(right)) return;
  const message = `client ${name} is not permitted to ${call}; grant it '${right}' in the access file`;
  throw new LogLogError('PERMISSION_DENIED', message);
}

function checkLog(rules: ClientRules, right: Right | undefined, log: string): void {
  if (right === undefined ? seesLog(rules, log) : coversLog(rules, right, log)) return;
  const subject = log === defaultLog ? 'the default log' : `log ${log}`;
  const caveat =
    rules.logs === undefined
      ? `, with ${defaultLog} and every other log that it uses or administers`
      : `, where ${namesAreExact}`;
  const message = `client ${rules.name} is not permitted to use ${subject}; add ${log} to its 'logs' in the access file${caveat}`;
  throw new LogLogError('PERMISSION_DENIED', message);
}
