/** Which releases and protocol versions work together. */

/** The earliest release whose nodes and processes can run beside this one. */
export const oldestRelease = '0.14.0';

/** The peer protocol version of 0.13.0, which gave logs their roles and machines their own log. Stored data depends on it, so it never changes. */
export const rolesPeerVersion = 14;

/** Positive if `one` is the later release. An unknown release precedes all others. */
export function compareReleases(one = '', other = ''): number {
  const partOf = (release: string, index: number): number =>
    Number.parseInt(release.split('.')[index] ?? '', 10) || 0;
  return [0, 1, 2].map((index) => partOf(one, index) - partOf(other, index)).find(Boolean) ?? 0;
}

/** Names the release that another process claims to run, for the message of a refusal. */
export function describedRelease(release = ''): string {
  return /^[\w.+-]{1,32}$/.test(release) ? `LogLog ${release}` : 'an earlier release';
}

/** A version is added when an older client or node would misunderstand a newer one. */
export const protocolVersions: VersionRange = { min: 1, max: 1 };

/** The protocol versions that a client or node supports. */
export interface VersionRange {
  readonly min: number;
  readonly max: number;
}

/** The newest version that the other side speaks too; undefined if there is none. */
export function commonVersion({ min, max }: VersionRange): number | undefined {
  const version = Math.min(max, protocolVersions.max);
  return version >= Math.max(min, protocolVersions.min) ? version : undefined;
}
