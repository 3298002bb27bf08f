'use client';
import { useEffect, useState } from 'react';
import { createBook, sign } from './actions';

const url = '/v1/stream/public/guest-book';

export default function GuestBook() {
  const [entries, setEntries] = useState([]);
  const [isReady, setReady] = useState(false);

  useEffect(() => {
    let events;
    let isMounted = true;
    void createBook().then(() => {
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
