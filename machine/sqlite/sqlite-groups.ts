/**
 * Consecutive commands can share a transaction, which saves their commits. Each replica forms its own groups, so a command
 * must have the same outcome in a group as alone. These features of SQLite depend on where a transaction ends:
 *
 * - Deferred foreign keys are checked at the commit, so a later command could repair a violation.
 * - COMMIT, ROLLBACK and the conflict resolution ROLLBACK would also affect the earlier commands.
 * - A savepoint, or a write statement that is still running, would remain for the later commands.
 * - A virtual table, such as a full-text index, can hold its changes back until the commit.
 *
 * They are recognized by keyword. A false match, as in a string literal, only costs speed.
 */
import type { SqliteDatabase, SqliteStatement } from './sqlite-database.js';

const schemaKeywords = /\b(?:DEFERRED|ROLLBACK|VIRTUAL)\b/i;

/** END is a synonym of COMMIT if it begins a statement, possibly after a comment. */
const statementKeywords = /\b(?:ATTACH|COMMIT|SAVEPOINT|END(?<=(?:^|[;/\n])\s*END))\b/i;

export function needsOwnTransaction(sql: string): boolean {
  return schemaKeywords.test(sql) || statementKeywords.test(sql);
}

/** Covers temporary and attached databases too. */
export function schemaAllowsGroups(database: SqliteDatabase): boolean {
  const databases = database.prepare('PRAGMA database_list').all() as { name: string }[];
  return databases.every(({ name }) => {
    const query = `SELECT group_concat(sql, ' ') AS sql FROM "${name.replaceAll('"', '""')}".sqlite_master`;
    const { sql } = database.prepare(query).get() as { sql: string | null };
    return !schemaKeywords.test(sql ?? '');
  });
}

/** Encloses one command of a group. */
interface Savepoint {
  begin(): void;
  rollBack(): void;
  /** Returns false if the command has left anything for the commit to check. */
  release(): boolean;
}

export function prepareSavepoint(database: SqliteDatabase): Savepoint {
  const [deferral, save, release] = [
    'PRAGMA defer_foreign_keys',
    'SAVEPOINT loglog',
    'RELEASE loglog',
  ].map((sql) => database.prepare(sql)) as [SqliteStatement, SqliteStatement, SqliteStatement];
  return {
    begin: () => void save.run(),
    rollBack: () => void database.exec('ROLLBACK TO loglog'),
    release() {
      // Like a commit, this fails while a write statement is running.
      release.run();
      return Number(Object.values(deferral.get() as object)[0]) === 0;
    },
  };
}
