/** Stream paths for display. The console's page imports this, so it uses no Node.js API. */

const escapedUtf8 = /(?:%[89a-f][\da-f])+/gi;

/** An emoji with the selector and joiner that belong to it, or else one character that cannot be seen. */
const emojiOrInvisible =
  /(\p{Extended_Pictographic}(?:\ufe0f|\p{Emoji_Modifier})?(?:\u200d(?=\p{Extended_Pictographic}))?)|[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/gu;

/**
 * Decodes the visible characters beyond ASCII. Every other escape stays, so the result names the same stream, has no new
 * control character, and is split by a shell only where the stored path is.
 */
export function readablePath(path: string): string {
  return path.replace(escapedUtf8, (escapes) => {
    try {
      return decodeURIComponent(escapes).replace(
        emojiOrInvisible,
        (found, emoji?: string) => emoji ?? encodeURIComponent(found),
      );
    } catch {
      // The bytes are not UTF-8.
      return escapes;
    }
  });
}
