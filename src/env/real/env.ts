import type { Env } from "../env.ts";
import type { LogLevel } from "../log.ts";
import { realClock } from "./clock.ts";
import { realDisk } from "./fs/disk.ts";
import { realKernelFiles } from "./host/kernel_files.ts";
import { clusterHttpClient } from "./http/client.ts";
import { realHttpRelay } from "./http/relay.ts";
import { createLog } from "./log.ts";
import { realMailer } from "./mailer.ts";
import { stableIpv6Addresses } from "./net/ipv6_addresses.ts";
import { realPki } from "./pki/pki.ts";
import { realRandom } from "./random.ts";

export interface RealEnvOptions {
  readonly logLevel: LogLevel;
  readonly logFormat: "text" | "json";
}

/** Creates the real Env, which uses this host's clock, disk, network and randomness. Logs go to standard error. */
export function realEnv(options: RealEnvOptions): Env {
  const log = createLog({
    level: options.logLevel,
    format: options.logFormat,
    clock: realClock,
    write: (line) => void process.stderr.write(`${line}\n`),
  });
  return {
    clock: realClock,
    random: realRandom,
    disk: realDisk,
    log,
    // The HTTP server and the peer link are imported on first use, because an agent node needs neither.
    http: {
      listen: async (listenOptions, handler) =>
        (await import("./http/server.ts")).realHttpServer(log.with({ area: "http" })).listen(listenOptions, handler),
      ipv6Addresses: () => stableIpv6Addresses(realKernelFiles.read("/proc/net/if_inet6") ?? ""),
    },
    httpClient: clusterHttpClient(log.with({ area: "outbound" })),
    httpRelay: realHttpRelay,
    mailer: realMailer,
    pki: realPki(realClock, realRandom),
    peers: {
      async open(...args) {
        const { realPeerLink } = await import("./peer/link.ts");
        return realPeerLink({ clock: realClock, random: realRandom, log: log.with({ area: "peers" }) }).open(...args);
      },
    },
  };
}
