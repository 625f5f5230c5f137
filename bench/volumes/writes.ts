/** Measures what `--sync-writes` adds to a request, beside the time that btrfs alone needs for one round. */
import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import Docker from "dockerode";
import { buildProgramImage } from "../../scripts/test_images.ts";
import type { OrderLoad, Visit } from "../../test/e2e/programs/order_visitors.ts";
import { must } from "../../test/e2e/support/command.ts";
import { compileProgram } from "../../test/e2e/support/program_image.ts";
import { poolOf, until, wherry } from "../../test/e2e/support/volume_cluster.ts";
import { type Measurement, median } from "../stats.ts";
import { onFirstServer, type Setup } from "./setup.ts";

const domain = "orders.home.arpa";
const floorRounds = 50;
/** The long run lasts this many measurements, so that its end comes after the budget of rounds is spent. */
const longRunFactor = 18;
const composeFile = {
  services: {
    web: {
      ...{ image: "orders:1", restart: "always", expose: ["8080"], volumes: ["uploads:/uploads"] },
      environment: { DATABASE_URL: "postgres://shop:secret@db:5432/postgres" },
      depends_on: { db: { condition: "service_healthy" } },
    },
    db: {
      ...{ image: "postgres:test", restart: "always", expose: ["5432"], volumes: ["db:/data"], stop_signal: "SIGINT" },
      environment: { PGDATA: "/data/pg", POSTGRES_USER: "shop", POSTGRES_PASSWORD: "secret" },
      command: ["sh", "-c", "chown 999 /data; exec su postgres -c /bin/start-database"],
      healthcheck: {
        test: ["CMD", "pg_isready", "-h", "127.0.0.1", "-U", "shop"],
        interval: "10s",
        start_period: "5m",
        start_interval: "1s",
      },
    },
  },
  volumes: { uploads: {}, db: {} },
};

async function deployShop(setup: Setup): Promise<void> {
  const { one, two } = setup;
  const program = await compileProgram("order_server");
  for (const { socket } of [one, two]) await buildProgramImage("orders:1", program, new Docker({ socketPath: socket }));
  const cwd = join(one.directory, "orders");
  mkdirSync(cwd);
  writeFileSync(join(cwd, "compose.yaml"), JSON.stringify(composeFile));
  await onFirstServer(setup, () =>
    wherry(one, `deploy --host web=${domain} --tls internal --no-https-redirect`, { cwd }),
  );
}

async function turnOn({ one }: Setup, flag: string, promise: string): Promise<void> {
  await wherry(one, `deploy --name orders --saved-files --wait ${flag}`);
  await until(
    `the promise ${promise}`,
    async () => JSON.parse(await wherry(one, "status orders -o json")).promise === promise,
  );
}

async function visit({ cluster }: Setup, load: Omit<OrderLoad, "url" | "host">): Promise<Visit[]> {
  const program = join(import.meta.dirname, "../../test/e2e/programs/order_visitors.ts");
  const argument = JSON.stringify({ ...load, url: "http://192.0.2.11", host: domain });
  const args = [`--net=/var/run/netns/${cluster.network.name}`, process.execPath, program, argument];
  const options = { env: { NO_PROXY: "*", no_proxy: "*" }, timeoutMs: (load.seconds + 90) * 1000 };
  return JSON.parse(await must("nsenter", args, options));
}

/** One 50 kB file, a snapshot, an incremental transfer and a sync, between the two servers' own pools. */
async function measureFloorMs({ one, two }: Setup): Promise<number> {
  const [from = "", to = ""] = [one, two].map((host) => join(poolOf(host), "floor"));
  const run = (script: string) => must("sh", ["-ec", script], { env: { from, to } });
  await run(`mkdir "$from" "$to"; cd "$from"; btrfs subvolume create v; btrfs subvolume snapshot -r v s0
    btrfs send s0 | btrfs receive "$to"; sync -f "$to"`);
  const times: number[] = [];
  for (let round = 1; round <= floorRounds; round++) {
    writeFileSync(join(from, "v", `${round}`), randomBytes(50_000));
    const startMs = performance.now();
    await run(`cd "$from"; btrfs subvolume snapshot -r v s${round}
      btrfs send -p s${round - 1} s${round} | btrfs receive "$to"; sync -f "$to"`);
    times.push(performance.now() - startMs);
    await run(`btrfs subvolume delete "$from/s${round - 1}" "$to/s${round - 1}"`);
  }
  await run('btrfs subvolume delete "$from"/* "$to"/*; rmdir "$from" "$to"');
  return median(times);
}

async function megabytesWritten({ one }: Setup): Promise<number> {
  const device = basename((await must("findmnt", ["-no", "SOURCE", poolOf(one)])).trim());
  return (Number(readFileSync(`/sys/block/${device}/stat`, "utf8").trim().split(/\s+/)[6]) * 512) / 1e6;
}

async function measureRequests(setup: Setup, longSeconds: number) {
  const { seconds } = setup;
  // These are not counted, because the app has just started.
  for (const method of ["POST", "GET"] as const) await visit(setup, { method, visitors: 4, pauseMs: 0, seconds });
  const reads = await visit(setup, { method: "GET", visitors: 4, pauseMs: 0, seconds });
  const single = await visit(setup, { method: "POST", visitors: 1, pauseMs: 500, seconds: 2 * seconds });
  const before = await megabytesWritten(setup);
  const many = await visit(setup, { method: "POST", visitors: 50, pauseMs: 1000, seconds: longSeconds });
  return {
    readsPerSecond: reads.length / seconds,
    megabytesPerSecond: ((await megabytesWritten(setup)) - before) / longSeconds,
    failed: [...reads, ...single, ...many].filter(({ isOk }) => !isOk).length,
    single,
    early: many.filter(({ startMs }) => startMs < seconds * 1000),
    late: many.filter(({ startMs }) => startMs >= (longSeconds - seconds) * 1000),
  };
}

export async function benchWrites(setup: Setup): Promise<void> {
  const longSeconds = longRunFactor * setup.seconds;
  await deployShop(setup);
  await turnOn(setup, "--failover", "lastSeconds");
  const plain = await measureRequests(setup, 2 * setup.seconds);
  await turnOn(setup, "--sync-writes", "inSync");
  const synced = await measureRequests(setup, longSeconds);
  await wherry(setup.one, "stop orders");
  const floorMs = await measureFloorMs(setup);
  await wherry(setup.one, "delete namespace orders");

  const rows = (title: string, part: "single" | "early" | "late"): Measurement[] => {
    const [without = [], within = []] = [plain, synced].map((one) =>
      one[part].map(({ ms }) => ms).sort((a, b) => a - b),
    );
    return [
      { name: `${title}: median without the setting`, value: median(without), unit: "ms" },
      { name: "  median with it", value: median(within), unit: "ms" },
      { name: "  90th percentile with it", value: within[Math.floor(0.9 * within.length)] ?? Number.NaN, unit: "ms" },
      {
        name: "  median wait, in rounds of the floor",
        value: (median(within) - median(without)) / floorMs,
        unit: "",
        against: "aim 2.5",
      },
    ];
  };
  setup.report("write requests with --sync-writes", [
    { name: `floor: one round of btrfs alone, median of ${floorRounds}`, value: floorMs, unit: "ms" },
    ...rows("1 visitor", "single"),
    ...rows("50 visitors", "early"),
    ...rows(`50 visitors after ${longSeconds} s`, "late"),
    { name: "written to the holder's pool by 50 visitors, without", value: plain.megabytesPerSecond, unit: "MB/s" },
    { name: "  with it", value: synced.megabytesPerSecond, unit: "MB/s" },
    { name: "reads without the setting", value: plain.readsPerSecond, unit: "a second" },
    {
      name: "  with it, as a ratio",
      value: synced.readsPerSecond / plain.readsPerSecond,
      unit: "",
      against: "aim 0.97",
    },
    { name: "failed requests", value: plain.failed + synced.failed, unit: "", against: "aim 0" },
  ]);
}
