/**
 * Turns the bytes of a file into text by the WHATWG Encoding Standard: UTF-8, unless a byte order mark says otherwise.
 * Invalid bytes become U+FFFD. The build bundles the library into this module.
 */
import { getBOMEncoding, legacyHookDecode } from '@exodus/bytes/encoding-lite.js';

export const textOf: (bytes: Uint8Array) => string = legacyHookDecode;

/** The encoding that a leading byte order mark names. */
export const markedEncodingOf: (bytes: Uint8Array) => string | null = getBOMEncoding;

export const encodingAdvice = 'save it as UTF-8, or as UTF-16 with a byte order mark';
