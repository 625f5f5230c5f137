/** The proxy process for tests: `data-plane --directory DIR` as src/main.ts runs it, but with shorter timeouts. */
import { join } from "node:path";
import { describeError } from "../../../env/log.ts";
import { realClock } from "../../../env/real/clock.ts";
import { createLog } from "../../../env/real/log.ts";
import { realRandom } from "../../../env/real/random.ts";
import { runProxyProcess } from "../process.ts";

const [, flag, directory = ""] = process.argv.slice(2);
if (flag !== "--directory") throw new Error("usage: data-plane --directory DIR");
const write = (line: string) => void process.stderr.write(`${line}\n`);
const log = createLog({ level: "info", format: "text", clock: realClock, write });
const stop = new AbortController();
for (const signal of ["SIGTERM", "SIGINT"] as const) process.on(signal, () => stop.abort());
try {
  const version = process.env.PROXY_TEST_VERSION ?? "0.0.0-test";
  await runProxyProcess({
    directory,
    version,
    entry: join(import.meta.dirname, "../../../main.ts"),
    clock: realClock,
    random: realRandom,
    dnsServers: () => [],
    log,
    signal: stop.signal,
    // How often the proxy checks its nftables rules and restores them if they are missing.
    restoreIntervalMs: 500,
  });
  process.exit(0);
} catch (error) {
  log.error("The proxy cannot run", { error: describeError(error) });
  process.exit(1);
}
