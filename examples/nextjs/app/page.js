'use client';
import { useEffect, useState } from 'react';

const url = '/v1/stream/guest-book';
const headers = { 'Content-Type': 'application/json' };

export default function GuestBook() {
  const [entries, setEntries] = useState([]);
  const [isReady, setReady] = useState(false);

  useEffect(() => {
    let events;
    let isMounted = true;
    void fetch(url, { method: 'PUT', headers }).then(() => {
      if (!isMounted) return;
      setEntries([]);
      setReady(true);
      // After a restart of the server, EventSource resumes where it was.
      events = new EventSource(`${url}?offset=-1&live=sse`);
      events.addEventListener('data', ({ data }) =>
        setEntries((earlier) => [...earlier, ...JSON.parse(data)]),
      );
    });
    return () => {
      isMounted = false;
      events?.close();
    };
  }, []);

  async function sign(form) {
    const body = JSON.stringify({ text: form.get('text') });
    const response = await fetch(url, { method: 'POST', headers, body });
    if (!response.ok) alert(await response.text());
  }

  return (
    <main>
      <h1>Guest book</h1>
      <form action={sign}>
        <input name="text" aria-label="Entry" required />
        <button disabled={!isReady}>Sign</button>
      </form>
      <ol>
        {entries.map(({ text }, index) => (
          <li key={index}>{text}</li>
        ))}
      </ol>
    </main>
  );
}
