/** Backups, a restore and a fork. Their floor is restic, with a repository of its own. */
import { randomBytes, scryptSync } from "node:crypto";
import { readdirSync } from "node:fs";
import { quickKeyFile, quickKeyPrefix } from "../../src/data/volumes/backup/real/quick_key.ts";
import { eventually } from "../../test/e2e/support/command.ts";
import { image } from "../whole_node/nodes.ts";
import { postgresImage, rowCount } from "./apps.ts";
import { deleteRow, expectAllRows, findDatabase, inDatabase } from "./dumps.ts";
import { type Attempt, expectOutput, type Operation, watchSeconds } from "./operation.ts";
import { passphrase, type TourServer } from "./server.ts";

const password = randomBytes(32).toString("hex");
const restic = `RESTIC_PASSWORD=${password} RESTIC_KEY_HINT=${quickKeyPrefix} restic --quiet --repo ~/repository`;
const databaseVolume = "data/storage/pvc-*_ledger_postgres-data";
const backUpDatabase = `${restic} backup ${databaseVolume}`;

/** As in Wherry's repository, a second key saves each restic half a second of key derivation. */
async function createRepository(server: TourServer): Promise<void> {
  const masterKey = await server.shell(`${restic} init >/dev/null; ${restic} cat masterkey`);
  const { name, content } = quickKeyFile(password, Buffer.from(masterKey));
  server.write("repository/keys", { [name]: content.toString() });
}

/** The passphrase protects two files, the archive and restic's password. Each has age's default cost. */
function deriveKeys(): void {
  for (const salt of ["archive", "password"]) scryptSync(passphrase, salt, 32, { N: 2 ** 18, maxmem: 2 ** 29 });
}

async function backUpVolumes(server: TourServer): Promise<string> {
  deriveKeys();
  return server.shell(`for volume in data/storage/pvc-*; do ${restic} backup $volume; done
    ${inDatabase} pg_dump | ${restic} backup --stdin --stdin-filename dump.sql`);
}

/** Restores the database's newest snapshot, and starts PostgreSQL on the copy until it answers. */
const startCopy = (directory: string) => `volume=$(echo ${databaseVolume})
  ${restic} restore latest --path $PWD/$volume --verify --target ${directory}; sync --file-system ${directory}
  docker run --detach --rm --name ${directory} --network none \
    --volume $PWD/${directory}/$volume:/var/lib/postgresql/data ${postgresImage} >/dev/null
  timeout 120 sh -c 'until docker exec ${directory} pg_isready --quiet; do sleep 0.1; done'`;

const checkCopy = (name: string) => async (server: TourServer) => {
  const count = await server.shell(`docker exec ${name} psql -U app -Atc 'select count(*) from orders'`);
  expectOutput(count, RegExp(`^${rowCount(server.sizes)}\n`));
  await server.shell(`docker stop ${name}; rm -r ${name}`);
};

const sync = (server: TourServer) => server.sync();
const backupCount = (server: TourServer) =>
  readdirSync(server.path("backups")).filter((name) => name.endsWith(".manifest")).length;

const backUp = (number: number): Attempt => ({
  prepare: (server) => server.shell("mkdir -p backups; sync --file-system ."),
  run: (server) => server.shell("wherry backup now --to ~/backups 2>&1"),
  async check(server, output) {
    const saved = new Set(output.match(/^volume \S+(?=: .* new\))/gm));
    expectOutput(`${output}\n${saved.size} saved`, `\n${server.sizes.apps} saved`);
    expectOutput(`${backupCount(server)} backups`, `${number} backups`);
  },
});

/** A fork needs a schedule, and a new schedule takes a backup at once. */
async function scheduleBackups(server: TourServer): Promise<void> {
  const before = backupCount(server);
  await server.shell("wherry backup schedule @yearly --to ~/backups");
  const isDone = async () =>
    backupCount(server) > before && !/\(running\)/.test(await server.shell("wherry backup list"));
  await eventually("the scheduled backup", isDone, 3_600_000);
  await server.sync();
}

export const backups: readonly Operation[] = [
  {
    name: "backup-first",
    title: "`backup now`, the first",
    ...backUp(1),
    floor: {
      title: "restic for each volume, dump and image",
      prepare: findDatabase,
      async run(server) {
        await createRepository(server);
        for (const name of [image, postgresImage]) await server.shell(`docker save ${name} | ${restic} backup --stdin`);
        return backUpVolumes(server);
      },
    },
  },
  {
    name: "backup-unchanged",
    title: "`backup now`, unchanged",
    needs: "backup-first",
    ...backUp(2),
    floor: { title: "restic for each volume and dump", prepare: findDatabase, run: backUpVolumes },
  },
  {
    name: "restore",
    title: "`restore --in-place`, one app",
    needs: "backup-first",
    prepare: deleteRow,
    run: (server) => server.shell("wherry restore ~/backups --namespace ledger --in-place"),
    check: (server) => expectAllRows(server),
    floor: {
      title: "`restic restore`, `docker run`",
      waitSeconds: watchSeconds,
      prepare: sync,
      run(server) {
        deriveKeys();
        return server.shell(startCopy("restored-database"));
      },
      check: checkCopy("restored-database"),
    },
  },
];

/** It comes last in the tour, because with a schedule, other commands take backups too. */
export const fork: Operation = {
  name: "fork",
  title: "`fork`, with a new backup",
  needs: "backup-first",
  prepare: scheduleBackups,
  run: (server) => server.shell("wherry fork ledger ledger-copy --timeout 30m"),
  check: (server) => expectAllRows(server, "ledger --namespace ledger-copy"),
  floor: {
    title: "`restic backup`, `restic restore`, `docker run`",
    // Like the schedule's backup, this leaves only later changes to the timed one.
    prepare: (server) => server.shell(`${backUpDatabase}; sync --file-system .`),
    run: (server) => server.shell(`${backUpDatabase}; ${startCopy("forked-database")}`),
    check: checkCopy("forked-database"),
  },
};
