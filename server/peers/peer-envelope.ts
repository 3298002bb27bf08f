/**
 * The outer `PeerMessage`: a term, and one of many submessages. The code that protobufjs generates for it visits every
 * alternative, which costs more than the submessage does. So the usual layout goes straight to the submessage's codec.
 */
import { peerSchema } from '../../proto/generated.js';
import type * as Wire from '../../proto/peer-wire.js';
import type { Sparse } from '../../proto/wire.js';
import { malformed, Schema } from '../../proto/wire.js';
import { newWriter, NumberReader } from '../../proto/wire-fields.js';

type Kind = Exclude<keyof Wire.PeerMessage, 'term'>;
type Fields<Of extends Kind> = NonNullable<Wire.PeerMessage[Of]>;

export type Envelope = {
  [Of in Kind]: { readonly term: number; readonly kind: Of; readonly fields: Fields<Of> };
}[Kind];

/** Field 1, as a varint. */
const termTag = 8;

/** The largest term whose varint has four bytes. */
const usualTermMax = 2 ** 28 - 1;
const usualVarintBytesMax = 4;
const usualTermEndMax = 1 + usualVarintBytesMax;

export const schema = new Schema(peerSchema, 'loglog.peer.v1');
export const wireMessage = schema.message<Wire.PeerMessage>('PeerMessage');

const submessages = schema.submessages('PeerMessage');
const byKind = new Map(submessages.map((each) => [each.field, each]));
const byTag = new Map(submessages.map((each) => [each.tag, each]));

export function encodeEnvelope<Of extends Kind>(
  term: number,
  kind: Of,
  fields: Sparse<Fields<Of>>,
): Buffer {
  const submessage = byKind.get(kind);
  const isUsual = Number.isInteger(term) && term > 0 && term <= usualTermMax;
  if (submessage === undefined || !isUsual) return wireMessage.encode({ term, [kind]: fields });
  return submessage.encodeAfter(newWriter().uint32(termTag).uint32(term), fields);
}

/** Throws INVALID_ARGUMENT if the bytes are malformed. */
export function decodeEnvelope(bytes: Buffer): Envelope {
  return decodeUsual(bytes) ?? decodeAny(bytes);
}

/** Undefined for any other layout, and for malformed bytes. */
function decodeUsual(bytes: Buffer): Envelope | undefined {
  try {
    const reader = new NumberReader(bytes);
    if (reader.tag() !== termTag) return undefined;
    const term = reader.uint32();
    const submessage = reader.pos <= usualTermEndMax ? byTag.get(reader.tag()) : undefined;
    const lengthAt = reader.pos;
    const length = reader.uint32();
    const isRest =
      reader.pos - lengthAt <= usualVarintBytesMax && reader.pos + length === bytes.length;
    if (submessage === undefined || !isRest) return undefined;
    return { term, kind: submessage.field, fields: submessage.decode(reader) } as Envelope;
  } catch {
    return undefined;
  }
}

export function decodeAny(bytes: Buffer): Envelope {
  const { term, ...alternatives } = wireMessage.decode(bytes);
  const [kind, fields] = Object.entries(alternatives)[0] ?? [];
  if (kind === undefined) throw malformed('the kind of the message is missing or unknown');
  return { term, kind, fields } as Envelope;
}
