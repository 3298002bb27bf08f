/** Compares clusters that differ in one respect. They all stay up, and take short turns. */
import { appendFor } from '../../cli/commands/bench/client-load.js';
import type { Span } from '../../cli/commands/bench/measurement.js';
import type { Client } from '../../index.js';
import { rampSeconds, warmUpSecondsFor } from '../driving.js';
import { pairedRatio, ratioText } from '../ratio.js';
import { inTurns } from '../run.js';
import type { ScaleOptions } from './row.js';

export type Figure = (client: Client, span: Span) => Promise<number>;

export function appendRate(entryBytes: number, inFlight: number): Figure {
  return async (client, span) =>
    (await appendFor(client, { ...span, entryBytes, inFlight })).entries;
}

/** The figure of each further client divided by that of the first. */
export async function ratiosToFirst(
  clients: readonly Client[],
  { seconds, turnSeconds }: ScaleOptions,
  figure: Figure,
): Promise<string> {
  const span = { seconds: turnSeconds, warmUpSeconds: rampSeconds };
  const rounds = Math.ceil(seconds / turnSeconds);
  const warmUpRounds = Math.floor(warmUpSecondsFor(seconds) / turnSeconds);
  const [first = [], ...others] = await inTurns(clients, { rounds, warmUpRounds }, (client) =>
    figure(client, span),
  );
  return others.map((own) => ratioText(pairedRatio(own, first))).join(' / ');
}
