/** The table of settings agrees with the public types and with the manual. */
import t from 'tap';
import { flagOf } from '../../cli/serve/serve-options.js';
import { variableName } from '../../common/parse/setting-names.js';
import type { Syntax } from '../../common/settings/syntax.js';
import type { OptionName, settingTable } from '../../common/settings/table.js';
import { keyOf, settingRows } from '../../common/settings/table.js';
import type { NodeOptions, OpenOptions, StreamsOptions } from '../../index.js';
import { readText } from '../project/repository.js';

type Table = typeof settingTable;

/** The options that have no row, the rows that have no option, and those whose parser returns another type. */
type Disagreements<Entry extends 'start' | 'open', Options, Others = never> =
  | Exclude<keyof Options, OptionName<Entry> | Others>
  | Exclude<OptionName<Entry>, keyof Options>
  | {
      [Name in keyof Options & keyof Table]: Table[Name] extends Syntax<Options[Name]>
        ? never
        : Name;
    }[keyof Options & keyof Table];

/** The compiler rejects a call whose argument lacks one of the names. */
const namesOf = <Names extends PropertyKey>(names: Record<Names, true>): string[] =>
  Object.keys(names);

// If this does not compile, correct the row or the option that the error names.
namesOf<Disagreements<'start', NodeOptions>>({});
namesOf<Disagreements<'open', OpenOptions, keyof StreamsOptions>>({});

/** The rows of all tables on the page, as cells by the heading of their column. */
function documentedRows(): Record<string, string>[] {
  const tables = readText('docs/reference/configuration.md').match(/(^\|.*\n)+/gm) ?? [];
  return tables.flatMap((table) => {
    const [headings = [], , ...rows] = table
      .trim()
      .split('\n')
      .map((line) => line.split('|').map((cell) => cell.replace(/[` ]/g, '')));
    return rows.map((cells) =>
      Object.fromEntries(headings.map((heading, index) => [heading, cells[index] ?? ''])),
    );
  });
}

t.test('the manual has a row for every setting, with its flag, option and default', async (t) => {
  const documented = documentedRows();
  for (const [name, row] of settingRows) {
    const key = keyOf(row);
    const isOption = row.acceptedBy.open;
    const hasFlag = key !== '' && row.acceptedBy.serve;
    const expected = Object.entries({
      Option: isOption && name,
      Flag: hasFlag && `--${key}`,
      Variable: !hasFlag && key !== '' && variableName(key),
      Default: hasFlag && flagOf(name).defaultValueDescription,
    }).filter(([, cell]) => cell);
    t.ok(
      documented.some((cells) => expected.every(([heading, cell]) => cells[heading] === cell)),
      expected.map(([heading, cell]) => `${heading} ${cell}`).join(', '),
    );
  }
});

t.test('the manual has no row for a flag that does not exist', async (t) => {
  const flags = settingRows.map(([, row]) => `--${keyOf(row)}`);
  const unknown = documentedRows().filter(({ Flag }) => Flag && !flags.includes(Flag));
  t.same(unknown, []);
});
