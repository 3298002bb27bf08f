import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { Shell } from './shell.js';

/** Each prints what `shell` suggests for the words after the script. */
const asks = {
  bash: 'source "$1"; COMP_WORDS=("${@:2}") COMP_CWORD=$(($# - 2)); _loglog; printf "%s\\n" "${COMPREPLY[@]}"',
  // Without a terminal there is no _describe. It gets the words with their meanings.
  zsh:
    'compdef() {}; _files() {}; _describe() { print -l -- ${known%%:*} }; ' +
    'source "$1"; words=("${@:2}") CURRENT=$(($# - 1)); _loglog',
  fish: 'source $argv[1]; complete -C "$argv[2..]" | string replace -r "\\t.*" ""',
};

for (const [name, ask] of Object.entries(asks)) {
  const isMissing = spawnSync(name, ['-c', 'true']).status !== 0;
  t.test(`${name} completes`, { skip: isMissing && `${name} is not installed` }, async (t) => {
    const script = join(t.testdir({}), 'script');
    await writeFile(script, await new Shell().output(['completion', name]));
    const suggested = (...words: readonly string[]) => {
      const before = name === 'fish' ? ['-c', ask] : ['-c', ask, name];
      const { stdout, stderr } = spawnSync(name, [...before, script, 'loglog', ...words], {
        encoding: 'utf8',
      });
      t.equal(stderr, '');
      return stdout.trim().split('\n');
    };
    t.ok(suggested('').includes('members'), 'commands');
    t.ok(suggested('members', '').includes('replace'), 'commands below them');
    t.ok(suggested('groups', '').includes('discard'), 'commands of groups');
    t.ok(suggested('serve', '--retain').includes('--retain-bytes'), 'flags');
    t.notOk(suggested('bench', 'append', '--').includes('--expect'), 'not those of `append`');
    t.same(suggested('serve', '--log-level', '').toSorted(), [
      'debug',
      'error',
      'info',
      'silent',
      'warn',
    ]);
  });
}
