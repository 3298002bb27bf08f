/** Keeps the gateway of the default log open. */
import { timeoutMsMax, untilAborted } from '../../common/call-scope.js';
import type { Host } from '../../host/host.js';
import type { Replica, Supervisor } from '../../host/supervisor.js';
import { isDiskFull } from '../../machine/failures.js';
import type { MachineOptions, OpeningLimits } from '../../machine/machine-options.js';
import { opening } from '../../machine/machine-options.js';
import type { LogLogError } from '../../proto/errors.js';
import type { Applied } from '../state/apply.js';
import type { Gateway } from './gateway.js';
import { openGateway } from './open-gateway.js';
import type { Perform } from './operations.js';
import { performOn } from './operations.js';
import { upgradeIfNew } from './versions.js';

const openMsUsual = 10_000;

/** The option of `Streams.open` that carries a `StartPolicy`. Without it, the first failure rejects the call. */
export const startPolicy: unique symbol = Symbol.for('@loglog/loglog start policy');

export interface StartPolicy {
  /** Whether a failure ends the wait for the first gateway. */
  isFatal(this: void, error: LogLogError): boolean;
  onFullDisk?: (() => void) | undefined;
}

export interface RootOptions
  extends Omit<MachineOptions<Applied>, 'name' | 'apply' | 'logger'>, OpeningLimits {
  readonly [startPolicy]?: StartPolicy | undefined;
}

export interface RootReplica extends Replica {
  readonly gateway: Gateway;
  readonly perform: Perform;
}

/** Resolves when the first gateway has caught up. The signal of its opening limits must be that of a scope. */
export async function superviseRoot(
  host: Host,
  hotBytes: number,
  { [startPolicy]: policy, [opening]: limits, ...options }: RootOptions,
  onOpened: (gateway: Gateway) => void,
): Promise<Supervisor<RootReplica>> {
  const { log, logger, neighbors, client } = host;
  let hasOpened = false;
  const slow = client.environment.clock.after(openMsUsual, () => {
    if (host.node === undefined) return;
    const message =
      'streams are not open yet; check that a quorum is running, and that this node was added with node.grow() or loglog members add';
    logger?.warn({}, message);
  });
  const supervisor = host.supervise<RootReplica>({
    async open(signal) {
      if (hasOpened) host.checkNode();
      // No caller waits for a later gateway, which may have to load the whole state.
      const timeoutMs = hasOpened ? timeoutMsMax : limits?.timeoutMs;
      const gateway = await openGateway(
        log,
        { logger, neighbors, hotBytes },
        {
          ...options,
          ...(logger !== undefined && { logger }),
          [opening]: { signal, ...(timeoutMs !== undefined && { timeoutMs }) },
        },
      );
      const close = (): Promise<void> => gateway.close();
      await upgradeIfNew(gateway, signal).catch((error: unknown) =>
        close().then(() => Promise.reject(error)),
      );
      hasOpened = true;
      onOpened(gateway);
      return { gateway, machine: gateway.parts.machine, perform: performOn(gateway), close };
    },
    isFatal: policy?.isFatal ?? (() => true),
    onFailure(error) {
      const { code, message: reason } = error;
      if (!isDiskFull(error))
        return logger?.warn({ code, reason }, 'cannot open the stream store; retrying');
      slow.cancel();
      logger?.warn({ reason }, 'the stream store needs disk space; waiting');
      policy?.onFullDisk?.();
    },
  });
  const { started } = supervisor;
  await (limits?.signal ? untilAborted(started, limits.signal) : started).finally(() =>
    slow.cancel(),
  );
  return supervisor;
}
