/** A shop that stores each order in PostgreSQL, in a file and, if it has one, in Redis. It syncs no file itself. */
import { readdir, writeFile } from "node:fs/promises";

const database = new Bun.SQL({ url: process.env.DATABASE_URL, max: 10 });
const redisUrl = process.env.REDIS_URL;
await database`create table if not exists orders (number text primary key)`;

/** A connection for each command, so that none outlives a move of Redis. */
async function inRedis(command: string, ...args: string[]): Promise<unknown> {
  const redis = new Bun.RedisClient(redisUrl, { autoReconnect: false });
  try {
    return await redis.send(command, args);
  } finally {
    redis.close();
  }
}

async function placeOrder(number: string, upload: ArrayBuffer): Promise<Response> {
  await database`insert into orders values (${number})`;
  await writeFile(`/uploads/${number}`, Buffer.from(upload));
  if (redisUrl) await inRedis("SADD", "orders", number);
  return new Response("confirmed", { status: 201 });
}

/** The orders that all three stores have. */
async function listOrders(): Promise<Response> {
  const rows: { number: string }[] = await database`select number from orders`;
  const files = new Set(await readdir("/uploads"));
  const cached = redisUrl ? new Set([await inRedis("SMEMBERS", "orders")].flat()) : files;
  const isComplete = (number: string) =>
    files.has(number) && Bun.file(`/uploads/${number}`).size > 0 && cached.has(number);
  return Response.json(rows.map(({ number }) => number).filter(isComplete));
}

const server = Bun.serve({
  port: 8080,
  async fetch(request) {
    const { pathname } = new URL(request.url);
    const number = /^\/orders\/([\w-]+)$/.exec(pathname)?.[1];
    if (number !== undefined && request.method === "POST") return placeOrder(number, await request.arrayBuffer());
    return pathname === "/orders" ? listOrders() : new Response("open");
  },
});
process.on("SIGTERM", () => void server.stop().then(() => process.exit(0)));
