/** Parses Server-Sent Events as the HTML standard does. The interoperability suite uses a browser instead. */

export type SseEvent = Partial<Record<'event' | 'data' | 'id' | 'retry', string>>;

export async function* eventsOf({ body }: Response): AsyncGenerator<SseEvent, undefined> {
  if (body === null) return;
  const decoder = new TextDecoder();
  let event: Record<string, string> = {};
  let rest = '';
  for await (const chunk of body as AsyncIterable<Uint8Array>) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split(/\r\n|\r|\n/);
    rest = lines.pop() ?? '';
    for (const line of lines) {
      const [, name = '', value = ''] = /^([^:]*):? ?(.*)$/s.exec(line) ?? [];
      if (name !== '')
        event[name] = name === 'data' && 'data' in event ? `${event[name]}\n${value}` : value;
      if (line !== '' || !('data' in event)) continue;
      yield event;
      event = {};
    }
  }
}

/** Reads until the server ends the response. */
export async function allEvents(response: Response): Promise<SseEvent[]> {
  const events: SseEvent[] = [];
  for await (const event of eventsOf(response)) events.push(event);
  return events;
}

export function dataOf(events: readonly SseEvent[]): string {
  return events.map(({ event, data }) => (event === 'data' ? data : '')).join('');
}
