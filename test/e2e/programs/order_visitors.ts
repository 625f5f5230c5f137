/** Visits order_server.ts, and prints a `Visit` for each request as one JSON array. Its argument is an `OrderLoad`. */

export interface OrderLoad {
  readonly url: string;
  readonly host: string;
  readonly method: "GET" | "POST";
  readonly visitors: number;
  /** The mean pause between a response and that visitor's next request. */
  readonly pauseMs: number;
  readonly seconds: number;
}

export interface Visit {
  /** From the start of the run. */
  readonly startMs: number;
  readonly ms: number;
  readonly isOk: boolean;
}

const { url, host, method, visitors, pauseMs, seconds }: OrderLoad = JSON.parse(process.argv[2] ?? "");
const body = method === "POST" ? crypto.getRandomValues(new Uint8Array(50_000)) : null;
const visits: Visit[] = [];

async function visit(): Promise<void> {
  while (performance.now() < seconds * 1000) {
    if (pauseMs > 0) await Bun.sleep(2 * pauseMs * Math.random());
    const startMs = performance.now();
    const isOk = await fetch(body ? `${url}/orders/${crypto.randomUUID()}` : url, { method, headers: { host }, body })
      .then((response) => response.text().then(() => response.ok))
      .catch(() => false);
    visits.push({ startMs: Math.round(startMs), ms: Math.round(performance.now() - startMs), isOk });
  }
}

await Promise.all(Array.from({ length: visitors }, visit));
await Bun.write(Bun.stdout, JSON.stringify(visits));
