/** The gateway of the default log. */
import { isDiskFull } from '../../machine/failures.js';
import type { ErrorCode } from '../../proto/errors.js';
import { asLogLogError } from '../../proto/errors.js';
import type { Gateway } from './gateway.js';
import { openGateway } from './open-gateway.js';
import type { Perform } from './operations.js';
import { performOn } from './operations.js';

/** Another node could answer such a call, but the local store stays as it is. */
const localFailures: ReadonlySet<ErrorCode> = new Set(['DISK_FAILED', 'DATA_CORRUPT', 'INTERNAL']);

/** Whether a gateway that has failed to open may open later, with a quorum or with disk space. */
export function canRetryOpening(error: unknown): boolean {
  const { code, retry } = asLogLogError(error);
  return isDiskFull(error) || (retry !== 'no' && !localFailures.has(code));
}

export class RootGateway {
  readonly gateway: Gateway;
  readonly perform: Perform;

  static async open(...parameters: Parameters<typeof openGateway>): Promise<RootGateway> {
    return new RootGateway(await openGateway(...parameters));
  }

  private constructor(gateway: Gateway) {
    this.gateway = gateway;
    this.perform = performOn(gateway);
  }
}
