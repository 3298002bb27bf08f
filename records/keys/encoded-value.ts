/** The value of a key, as requests and records have it. */

/** It has one of the fields. The machine interprets `json` only to increment it. */
export interface EncodedValue {
  readonly json?: string | undefined;
  readonly base64?: string | undefined;
}

export function valueBytes({ json, base64 = '' }: EncodedValue): number {
  return json === undefined ? Buffer.byteLength(base64, 'base64') : Buffer.byteLength(json);
}

/** The length of the encoded text, in UTF-16 code units. */
export function lengthOf(value: EncodedValue | undefined): number {
  return (value?.json ?? value?.base64 ?? '').length;
}
