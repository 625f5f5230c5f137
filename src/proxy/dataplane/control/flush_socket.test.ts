import { afterEach, beforeEach, expect, test } from "bun:test";
import { existsSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "../../../env/real/real.test_support.ts";
import type { Flush } from "../../flushes.ts";
import { silentLog } from "../http/ingress_proxy.test_support.ts";
import { flushClient, serveFlushes } from "./flush_socket.ts";

let directory: string;
let path: string;
let controlPlane = new AbortController();
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "wherry-flush-"));
  path = join(directory, "flush.sock");
});
afterEach(() => {
  controlPlane.abort();
  rmSync(directory, { recursive: true });
});

async function serve(flush: Flush): Promise<void> {
  controlPlane = new AbortController();
  serveFlushes(path, flush, silentLog, controlPlane.signal);
  await until(() => existsSync(path) && (statSync(path).mode & 0o777) === 0o600, "a private socket");
}

test("replies come in any order, with the data's age or the error", async () => {
  const slow = Promise.withResolvers<{ dataAgeMs: number }>();
  await serve(async ({ app, waitedMs }) => {
    if (app === "a/failing") throw new Error(`no quorum for ${waitedMs} ms`);
    return app === "a/slow" ? slow.promise : app === "a/new" ? { dataAgeMs: 0 } : {};
  });
  const flush = flushClient(path);
  const first = flush({ app: "a/slow", waitedMs: 0 });
  await expect(flush({ app: "a/failing", waitedMs: 12.5 })).rejects.toThrow("no quorum for 12 ms");
  expect(await flush({ app: "a/new", waitedMs: 0 })).toEqual({ dataAgeMs: 0 });
  expect(await flush({ app: "a/stateless", waitedMs: 0 })).toEqual({});
  slow.resolve({ dataAgeMs: 81_000.7 });
  expect(await first).toEqual({ dataAgeMs: 81_000 });
});

test("a flush fails while the control plane is down, and a current and a retired proxy reach the next one", async () => {
  const request = { app: "a/shop", waitedMs: 0 };
  const proxies = [flushClient(path), flushClient(path)];
  const flushAll = () => Promise.allSettled(proxies.map((flush) => flush(request)));
  const failed = { status: "rejected", reason: { message: "Wherry is not running on this node" } };
  expect(await flushAll()).toMatchObject([failed, failed]);
  let count = 0;
  await serve(() => new Promise(() => count++));
  const interrupted = flushAll();
  await until(() => count === 2, "both flushes");
  controlPlane.abort();
  expect(await interrupted).toMatchObject([failed, failed]);
  // A killed process leaves its file behind.
  rmSync(path, { force: true });
  writeFileSync(path, "");
  await serve(async () => ({ dataAgeMs: 5 }));
  expect(await flushAll()).toMatchObject([{ value: { dataAgeMs: 5 } }, { value: { dataAgeMs: 5 } }]);
});
