/** Keyboard navigation. An element declares its key with `aria-keyshortcuts`. */
import type { VNode } from 'preact';

const descriptions: readonly (readonly [keys: string, action: string])[] = [
  ['1 2 3 4', 'Cluster, logs, streams, groups'],
  ['5 6 7', 'Queues, keys, locks'],
  ['j k', 'Next or previous row'],
  ['Enter', 'Open the row'],
  ['Esc', 'Close the entry, or leave a field'],
  ['n p', 'Next or previous page'],
  ['f', 'Follow or pause'],
  ['/', 'Go to a prefix, offset or time'],
  ['s', 'Search for text'],
  ['t', 'Switch the theme'],
];

export function onShortcut(event: KeyboardEvent): void {
  const { key, target } = event;
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  if (target instanceof HTMLInputElement) {
    if (key === 'Escape') target.blur();
    return;
  }
  if (key === 'j' || key === 'k') return moveFocus(key === 'j' ? 1 : -1);
  const element = document.querySelector<HTMLElement>(`[aria-keyshortcuts="${CSS.escape(key)}"]`);
  if (element instanceof HTMLInputElement) {
    event.preventDefault();
    element.focus();
  } else element?.click();
}

function moveFocus(step: 1 | -1): void {
  const rows = [...document.querySelectorAll<HTMLElement>('.row-link')];
  const index = rows.findIndex((row) => row === document.activeElement);
  (index === -1 ? rows.at(Math.min(step, 0)) : rows[index + step])?.focus();
}

export function ShortcutHelp(): VNode {
  return (
    <>
      <button class="button" popovertarget="shortcuts" aria-keyshortcuts="?">
        Shortcuts
      </button>
      <div id="shortcuts" class="card" popover="auto">
        <table aria-label="Keyboard shortcuts">
          <tbody>
            {descriptions.map(([keys, action]) => (
              <tr key={keys}>
                <td>
                  {keys.split(' ').map((key) => (
                    <kbd key={key}>{key}</kbd>
                  ))}
                </td>
                <td>{action}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </>
  );
}
