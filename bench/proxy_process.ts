import { realClock } from "../src/env/real/clock.ts";
import { createLog } from "../src/env/real/log.ts";
import { realRandom } from "../src/env/real/random.ts";
import { type ProxyProcessOptions, runProxyProcess } from "../src/proxy/dataplane/process.ts";

/** Runs the proxy process for a benchmark. It logs to standard error when it is ready. */
export const runBenchProxy = (directory = "", more: Partial<ProxyProcessOptions> = {}): Promise<void> =>
  runProxyProcess({
    directory,
    version: "bench",
    clock: realClock,
    random: realRandom,
    dnsServers: () => [],
    log: createLog({ level: "info", format: "text", clock: realClock, write: (line) => console.error(line) }),
    ...more,
  });
