/** Turns the body of a request into the bytes that a stream stores. Throws `Rejected` if the body is invalid. */
import { jsonDepthMax, messagesIn, withoutByteOrderMark } from './json-messages.js';
import { Rejected } from './rejected.js';
import { isJson } from './stream-record.js';

export function appendedContent(body: Buffer, contentType: string | undefined): Buffer {
  const bytes = contentOf(body, contentType);
  if (body.length > 0 && bytes.length === 0) {
    throw new Rejected(
      'INVALID_ARGUMENT',
      'an append requires at least one message, got an empty array',
    );
  }
  return bytes;
}

/** Splits JSON into messages, and leaves other content unchanged. */
export function contentOf(body: Buffer, contentType: string | undefined): Buffer {
  return body.length > 0 && isJson(contentType ?? '')
    ? messagesIn(withoutByteOrderMark(body), jsonDepthMax)
    : body;
}
