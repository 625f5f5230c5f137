/**
 * The test application: orders arrive over HTTP, pass through a Redis queue, and are stored in PostgreSQL. Its
 * Deployment runs `serve`, its Helm hook `migrate`, its worker `work`, and its CronJob `report`.
 */
import { RedisClient, SQL } from "bun";

const requiredEnv = (name: string): string => {
  const value = process.env[name];
  if (!value) throw new Error(`${name} is not set`);
  return value;
};
const sql = new SQL({
  hostname: requiredEnv("DATABASE_HOST"),
  port: 5432,
  username: "shop",
  password: requiredEnv("DATABASE_PASSWORD"),
  database: "postgres",
  max: 4,
  connectionTimeout: 5,
});
const queue = () => new RedisClient(`redis://${requiredEnv("QUEUE_HOST")}:6379`);

/** Uses CPU time, so that the autoscaler has load to measure. */
function burnCpu(milliseconds: number): void {
  const end = performance.now() + milliseconds;
  while (performance.now() < end);
}

const commands: Readonly<Record<string, () => Promise<void>>> = {
  async serve() {
    const orders = queue();
    const server = Bun.serve({
      port: 8000,
      async fetch(request) {
        const { pathname, searchParams } = new URL(request.url);
        if (pathname === "/ready") return new Response((await sql`select 1`).length === 1 ? "ready\n" : "empty\n");
        if (pathname === "/order") {
          await orders.lpush("orders", searchParams.get("what") ?? "bread");
          return new Response("ordered\n");
        }
        if (pathname === "/bake") burnCpu(Number(searchParams.get("ms") ?? 50));
        const [row] = await sql`select count(*)::int as count from orders`;
        return new Response(`${row.count} orders\n`);
      },
      error: (error) => new Response(`${error.message}\n`, { status: 500 }),
    });
    console.log(`serving on ${server.port}`);
    process.on("SIGTERM", async () => {
      await server.stop();
      process.exit(0);
    });
  },
  async migrate() {
    await sql`create table if not exists orders (id serial primary key, what text not null, at timestamptz default now())`;
    console.log("the table is there");
    process.exit(0);
  },
  async work() {
    const orders = queue();
    for (;;) {
      const taken = await orders.send("BRPOPLPUSH", ["orders", "taken", "5"]);
      if (taken === null) continue;
      await sql`insert into orders (what) values (${String(taken)})`;
      await orders.send("LREM", ["taken", "1", String(taken)]);
      console.log(`kept ${taken}`);
    }
  },
  async report() {
    const [row] = await sql`select count(*)::int as count from orders`;
    console.log(`report: ${row.count} orders`);
    process.exit(0);
  },
};

const command = commands[process.argv.at(-1) ?? ""];
if (command === undefined) throw new Error("usage: shop serve|migrate|work|report");
await command();
