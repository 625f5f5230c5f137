/** Dumps the database, and imports the dump. The floors run PostgreSQL's own tools through `docker exec`. */
import { query, rowCount } from "./apps.ts";
import { expectOutput, type Operation, watchSeconds } from "./operation.ts";
import type { TourServer } from "./server.ts";

/** Looks the container up beforehand, so that the lookup is not timed. */
export const findDatabase = async (server: TourServer) =>
  server.shell(`echo ${await server.containerOf("ledger", "postgres")} >database.id; sync --file-system .`);
export const inDatabase = "docker exec -i -e PGUSER=app $(<database.id)";

const hasAllRows = (file: string) => async (server: TourServer) =>
  expectOutput(await server.shell(`grep -cP '^\\d+\\t' ${file}`), RegExp(`^${rowCount(server.sizes)}\n`));

/** Makes the data differ from every dump and backup, so that `expectAllRows` shows whether it was replaced. */
export const deleteRow = (server: TourServer): Promise<string> =>
  server.shell(query("ledger", "delete from orders where id = 1"));

export const expectAllRows = (server: TourServer, app = "ledger"): Promise<void> =>
  server.until(query(app, "select count(*) from orders"), RegExp(`^${rowCount(server.sizes)}\n`));

export const dumps: readonly Operation[] = [
  {
    name: "db-dump",
    title: "`db dump`",
    isRepeatable: true,
    prepare: (server) => server.shell("rm -f ledger.sql; sync --file-system ."),
    run: (server) => server.shell("wherry db dump ledger --to ledger.sql"),
    check: hasAllRows("ledger.sql"),
    floor: {
      title: "`pg_dump`, `sync`",
      prepare: findDatabase,
      run: (server) => server.shell(`${inDatabase} pg_dump >plain.sql; sync plain.sql`),
      check: hasAllRows("plain.sql"),
    },
  },
  {
    name: "db-import",
    title: "`db import`",
    needs: "db-dump",
    prepare: deleteRow,
    run: (server) => server.shell("wherry db import ledger ledger.sql --yes"),
    check: (server) => expectAllRows(server),
    floor: {
      title: "`psql`, `compose restart`",
      waitSeconds: watchSeconds,
      prepare: findDatabase,
      run: (server) =>
        server.shell(`${inDatabase} createdb plain
          { cat plain.sql; echo 'analyze;'; } | ${inDatabase} psql -q -v ON_ERROR_STOP=1 -d plain
          cd plain; docker-compose restart web`),
      check: (server) => server.shell(`${inDatabase} dropdb plain`),
    },
  },
];
