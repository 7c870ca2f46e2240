// The SQLite database of examples/inspections, read from outside its server.
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "../../js/support/paths.mjs";

const QUERY = `
import json, sqlite3, sys
with sqlite3.connect(sys.argv[1], timeout=20) as database:
    print(json.dumps(database.execute(sys.argv[2]).fetchall(), default=bytes.hex))
`;

/**
 * A new database in `folder`. `env` is the variable that makes the server use it. `sql` resolves with rows, and gives bytes as hex.
 * @param {string} folder
 */
export function newDatabase(folder) {
  const file = join(folder, `${randomUUID()}.sqlite3`);
  /** @type {(statement: string) => Promise<unknown[][]>} */
  async function sql(statement) {
    const { stdout } = await promisify(execFile)(
      join(ROOT, "target/python/bin/python"),
      ["-c", QUERY, file, statement],
      { maxBuffer: 2 ** 26 },
    );
    return JSON.parse(stdout);
  }
  return {
    env: `INSPECTIONS_DATABASE="${file}"`,
    sql,
    expireSessions: () => sql("update django_session set expire_date = '2000-01-01 00:00:00'"),
  };
}
