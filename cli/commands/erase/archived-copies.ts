/** The places in archives that still have erased data. No reader and no new backup gets it from there, but a restore can. */
import type { Survey } from '../../../proto/erasure.js';
import type { ErasureNodes } from './erasure-nodes.js';

export interface ArchivedCopy {
  readonly url: string;
  /**
   * - `trimmed`: a prefix with objects that await their deletion.
   * - `unused`: a prefix that no log of the cluster uses, and that LogLog never deletes.
   * - `versioned`, `versioning-unknown`: an archive whose bucket keeps deleted objects, or does not tell.
   * - `unlisted`: an archive that could not be listed, because of `problem`.
   */
  readonly kind: 'trimmed' | 'unused' | 'versioned' | 'versioning-unknown' | 'unlisted';
  readonly problem?: string;
}

export async function archivedCopies(
  nodes: ErasureNodes,
  surveys: ReadonlyMap<string, Survey>,
): Promise<ArchivedCopy[]> {
  const all = [...surveys.values()];
  const used = new Set(all.flatMap(({ prefixes }) => prefixes));
  const erasedFrom = new Map(
    all.flatMap(({ logs }) => logs.map((log) => [log.prefix, log.erasedFrom] as const)),
  );
  const listers = new Map(
    [...surveys].flatMap(([node, { archives }]) => archives.map((url) => [url, node] as const)),
  );
  const copies: ArchivedCopy[] = [];
  for (const [archive, node] of listers) {
    const { prefixes, isVersioned, problem } = await nodes.list(node, archive);
    for (const { url, firstOffset } of prefixes) {
      if (firstOffset < (erasedFrom.get(url) ?? 0)) copies.push({ url, kind: 'trimmed' });
      else if (!used.has(url)) copies.push({ url, kind: 'unused' });
    }
    if (problem !== undefined) copies.push({ url: archive, kind: 'unlisted', problem });
    else if (isVersioned !== false)
      copies.push({ url: archive, kind: isVersioned ? 'versioned' : 'versioning-unknown' });
  }
  return copies;
}
