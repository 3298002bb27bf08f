/** Opens the real object store at a URL. */
import { parseArchiveUrl } from '../../../common/parse/archive-url.js';
import { LogLogError } from '../../../proto/errors.js';
import type { ObjectStore } from '../object-store.js';
import { FileStore } from './file-store.js';

/** Sends no request. Throws CONFIG_INVALID. */
export async function openStore(url: string): Promise<ObjectStore> {
  const location = parseArchiveUrl(url);
  if (location.scheme === 'file') return new FileStore(location.url, location.path);
  throw new LogLogError('CONFIG_INVALID', 'only file:// archives are supported');
}
