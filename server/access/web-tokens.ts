/** JSON web tokens: whom they name, and what their issuer says that these may do. */
import { readFileSync } from 'node:fs';
import type { JSONWebKeySet, JWTPayload, JWTVerifyGetKey, JWTVerifyOptions } from 'jose';
// The package's index would also load encryption and signing at every start of a node.
import * as errors from 'jose/errors';
import { createLocalJWKSet } from 'jose/jwks/local';
import { createRemoteJWKSet } from 'jose/jwks/remote';
import { jwtVerify } from 'jose/jwt/verify';
import type { Clock } from '../../common/clock.js';
import { LiveFiles } from '../../common/live-files.js';
import type { Logger } from '../../common/logger.js';
import { textOf } from '../../common/text.js';
import { LogLogError } from '../../proto/errors.js';
import type { ClientRules, JwtRules } from './client-rules.js';
import { isLogPattern, isRight, prefixAdvice } from './client-rules.js';

/** What a token says. */
export interface Claims {
  /** Its rights are from `scope`, as in `read append loglog:logs:orders`. */
  readonly rules: ClientRules;
  /** Why `rules` cannot be used. It does not matter for a client that the access file lists. */
  readonly scopeProblem: string | undefined;
  /** Milliseconds since 1970. */
  readonly expiresMs: number;
}

/** Verified tokens that are remembered: checking a signature takes a hundred times as long as a small append. */
const rememberedMax = 1024;

/** Then they are verified again: their issuer may have replaced its keys. */
const rememberedMsMax = 600_000;

/** jose's codes for an invalid token. ERR_JOSE_GENERIC is not one: it reports a failed JWKS request. */
const invalidToken = /^ERR_(JOSE_(?!GENERIC)|JWS|JWT|JWKS_NO_MATCHING)/;

/** How far the issuer's clock may be ahead for `nbf`. Every call checks `exp` again, without tolerance. */
const clockToleranceSeconds = 60;

/** Qualified, because tokens often have scopes such as `logs:read` for other services. */
const logScope = 'loglog:logs:';

export class WebTokens {
  readonly #rules: JwtRules;
  readonly #clock: Clock;
  readonly #keys: LiveFiles<JWTVerifyGetKey>;
  /** Calls that come at once wait for the same answer. */
  readonly #verified = new Map<string, Claims | Promise<Claims>>();
  #verifiedSinceMs: number;

  /** Throws CONFIG_INVALID if `keys` is neither an address nor a file with keys. */
  constructor(rules: JwtRules, clock: Clock, logger: Logger) {
    this.#rules = rules;
    this.#clock = clock;
    this.#verifiedSinceMs = clock.monotonicMs();
    const isRemote = URL.canParse(rules.keys) && /^https?:/.test(rules.keys);
    this.#keys = isRemote
      ? new LiveFiles([], () => createRemoteJWKSet(new URL(rules.keys)), logger)
      : new LiveFiles([rules.keys], () => readKeys(rules.keys), logger);
  }

  /** Notices new keys. */
  refresh(): void {
    const isOld = this.#clock.monotonicMs() > this.#verifiedSinceMs + rememberedMsMax;
    if (!this.#keys.refresh() && !isOld) return;
    this.#verified.clear();
    this.#verifiedSinceMs = this.#clock.monotonicMs();
  }

  /** Throws UNAUTHENTICATED, or UNAVAILABLE if there are no keys to check it with. */
  verify(token: string): Claims | Promise<Claims> {
    const known = this.#verified.get(token);
    if (known !== undefined) return known;
    const verifying = this.#verify(token);
    this.#remember(token, verifying);
    return verifying;
  }

  async #verify(token: string): Promise<Claims> {
    const { issuer, audience } = this.#rules;
    try {
      const payload = await verifyWithAnyKey(token, this.#keys.content, {
        issuer,
        audience,
        clockTolerance: clockToleranceSeconds,
        currentDate: new Date(this.#clock.wallMs()),
        requiredClaims: ['sub', 'exp'],
      });
      const { sub = '', exp = 0, scope } = payload;
      const claims = { ...scopeOf(sub, scope), expiresMs: exp * 1000 };
      this.#remember(token, claims);
      return claims;
    } catch (error) {
      this.#verified.delete(token);
      const { code = '', message } = error as Error & { readonly code?: string };
      throw invalidToken.test(code)
        ? new LogLogError('UNAUTHENTICATED', `the token is not valid: ${message}`, { cause: error })
        : new LogLogError('UNAVAILABLE', `cannot verify the token: ${message}`, { cause: error });
    }
  }

  /** In place of the oldest. */
  #remember(token: string, claims: Claims | Promise<Claims>): void {
    this.#verified.set(token, claims);
    const [oldest] = this.#verified.keys();
    if (this.#verified.size > rememberedMax && oldest !== undefined) this.#verified.delete(oldest);
  }
}

/** An invalid name matches no log, but still confines the token to the others. */
function scopeOf(name: string, scope: unknown): Omit<Claims, 'expiresMs'> {
  const words = typeof scope === 'string' ? scope.split(' ') : [];
  const logs = words
    .filter((word) => word.startsWith(logScope))
    .map((word) => word.slice(logScope.length));
  const patterns = logs.filter(isLogPattern);
  const advice = patterns.map((each) => prefixAdvice(logScope + each)).find(Boolean);
  return {
    rules: {
      name,
      rights: new Set(words.filter(isRight)),
      ...(logs.length > 0 && { logs: patterns }),
      limits: {},
    },
    scopeProblem: advice && `the scope of the token is not valid; ${advice}`,
  };
}

/** Without `kid`, several keys match a token while the issuer rotates them. */
async function verifyWithAnyKey(
  token: string,
  keys: JWTVerifyGetKey,
  options: JWTVerifyOptions,
): Promise<JWTPayload> {
  try {
    return (await jwtVerify(token, keys, options)).payload;
  } catch (error) {
    if (!(error instanceof errors.JWKSMultipleMatchingKeys)) throw error;
    for await (const key of error) {
      try {
        return (await jwtVerify(token, key, options)).payload;
      } catch (failure) {
        if (!(failure instanceof errors.JWSSignatureVerificationFailed)) throw failure;
      }
    }
    throw new errors.JWSSignatureVerificationFailed();
  }
}

function readKeys(path: string): JWTVerifyGetKey {
  try {
    return createLocalJWKSet(JSON.parse(textOf(readFileSync(path))) as JSONWebKeySet);
  } catch (error) {
    // The message of JSON.parse quotes the file, which may hold a secret or a private key.
    const cause = error instanceof SyntaxError ? undefined : error;
    const reason = cause === undefined ? 'the file is not JSON' : String(error);
    throw new LogLogError('CONFIG_INVALID', `jwt.keys is not a valid JWKS: ${reason}`, { cause });
  }
}
