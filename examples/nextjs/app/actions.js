'use server';
import { open } from '@loglog/loglog';

// Browsers can read this stream. Only these functions write to it.
const path = 'public/guest-book';

export async function createBook() {
  const { streams } = await open();
  await streams.create(path, { contentType: 'application/json' });
}

export async function sign(form) {
  const { streams } = await open();
  await streams.append(path, { text: String(form.get('text')) });
}
