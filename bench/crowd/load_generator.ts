/** A child process that visits the apps. Each request has a new connection, and none is repeated. */
import { dlopen } from "bun:ffi";
import { serveCommands } from "../child.ts";
import { Command, type Page, patienceMs, type Visit } from "./visits.ts";

const [busyEveryMs, rareEveryMs] = [100, 3000];

// Swapping here would count as the apps' latency. The flags are MCL_CURRENT, MCL_FUTURE and MCL_ONFAULT.
if (dlopen("libc.so.6", { mlockall: { args: ["i32"], returns: "i32" } }).symbols.mlockall(7) !== 0)
  throw new Error("cannot lock the load generator in memory: the benchmark needs root with CAP_IPC_LOCK");

async function visit({ app, url, domain, text, post }: Page, timeoutMs = patienceMs): Promise<Visit> {
  const fromMs = performance.now();
  let failure: string | undefined;
  try {
    const response = await fetch(url, {
      ...(post && { method: "POST", body: post.body }),
      headers: { host: domain, ...(post && { "content-type": post.type }) },
      tls: { serverName: domain, rejectUnauthorized: false },
      keepalive: false,
      redirect: "manual",
      signal: AbortSignal.timeout(timeoutMs),
    });
    const body = await response.text();
    if (!response.ok) failure = `status ${response.status}`;
    else if (!body.includes(text)) failure = "wrong page";
  } catch (error) {
    failure = error instanceof Error ? error.message : String(error);
  }
  return { app, ms: performance.now() - fromMs, failure };
}

/** Visits the pages in turn, whether or not earlier visits have ended. Returns the function that stops it. */
function every(intervalMs: number, next: () => Page | undefined): () => Promise<Visit[]> {
  const visits: Promise<Visit>[] = [];
  const timer = setInterval(() => {
    const page = next();
    if (page !== undefined) visits.push(visit(page));
  }, intervalMs);
  return () => {
    clearInterval(timer);
    return Promise.all(visits);
  };
}

// The turn carries over between phases, so that every rare visit finds the app that has rested longest.
let turn = 0;
let stops: (() => Promise<Visit[]>)[] = [];

await serveCommands(async (input) => {
  const command = Command.parse(input);
  if (command.do === "visit") return Promise.all(command.pages.map((page) => visit(page, command.timeoutMs)));
  const [busy = [], rare = []] = await Promise.all(stops.splice(0).map((stop) => stop()));
  if (command.do === "start")
    stops = [
      every(busyEveryMs, () => command.busy),
      every(rareEveryMs, () => command.rare[turn++ % command.rare.length]),
    ];
  return { busy, rare };
});
process.exit(0);
