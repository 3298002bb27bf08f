/** Opens the real object store at a URL. */
import { parseArchiveUrl } from '../../../common/parse/archive-url.js';
import type { ObjectStore } from '../object-store.js';
import { FileStore } from './file-store.js';

/** Sends no request. Throws CONFIG_INVALID. */
export async function openStore(url: string): Promise<ObjectStore> {
  const location = parseArchiveUrl(url);
  if (location.scheme === 'file') return new FileStore(location.url, location.path);
  const { S3Store } = await import('./s3-store.js');
  return S3Store.open(location, process.env);
}

/** Closes the store when `work` ends. */
export async function withStore<T>(
  url: string,
  work: (store: ObjectStore) => Promise<T>,
): Promise<T> {
  const store = await openStore(url);
  try {
    return await work(store);
  } finally {
    store.close();
  }
}
