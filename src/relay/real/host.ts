import { readFileSync } from "node:fs";
import type { Log } from "../../env/log.ts";
import { realClock } from "../../env/real/clock.ts";
import { realRandom } from "../../env/real/random.ts";
import type { RelayIdentity } from "../../wherry_api/networking/relay.ts";
import { relayProtocol } from "../../wherry_api/networking/relay_protocol.ts";
import { defaultRelayLimits, Relay, type RelayLimits } from "../relay.ts";
import type { RelaySockets } from "../sockets.ts";
import { RelayDataDirectory } from "./data_directory.ts";

export interface RelayHostOptions {
  readonly dataDir: string;
  readonly version: string;
  readonly sockets: RelaySockets;
  readonly log: Log;
}

/** The relay of this host, for `wherry relay serve`, `identity` and `trust`. */
export function relayHost({ dataDir, version, sockets, log }: RelayHostOptions) {
  const storage = new RelayDataDirectory(dataDir);
  return {
    identity(): RelayIdentity {
      const { publicKey } = storage.ensureKeyPair(realClock.now());
      const clusterKey = storage.readClusterKey();
      return { publicKey, protocols: [relayProtocol], version, ...(clusterKey !== undefined && { clusterKey }) };
    },
    trust: (clusterKey: string) => storage.trust(clusterKey),
    async serve(): Promise<void> {
      const stopped = Promise.withResolvers<void>();
      for (const signal of ["SIGTERM", "SIGINT"] as const) process.once(signal, () => stopped.resolve());
      const limits = limitsOfThisProcess();
      const relay = new Relay({
        sockets,
        addresses: ["0.0.0.0", "::"],
        ports: { http: 80, https: 443 },
        keyPair: storage.ensureKeyPair(realClock.now()),
        storage,
        limits,
        clock: realClock,
        random: realRandom,
        log,
      });
      await relay.start();
      log.info("relay started", { version, protocol: relayProtocol, maxConnections: limits.maxConnections });
      await stopped.promise;
      await relay.stop();
    },
  };
}

/** Lowers the limits if file descriptors would run out first. A visitor needs two, and the rest is for idle links. */
function limitsOfThisProcess(): RelayLimits {
  const descriptors = Number(/^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1] ?? 1024);
  const maxConnections = Math.min(defaultRelayLimits.maxConnections, Math.floor(descriptors * 0.35));
  const maxNewcomers = Math.min(defaultRelayLimits.maxNewcomers, Math.floor(descriptors * 0.15));
  return {
    ...defaultRelayLimits,
    maxConnections,
    maxConnectionsPerClient: Math.floor(maxConnections / 5),
    maxNewcomers,
    maxNewcomersPerClient: Math.floor(maxNewcomers / 3),
  };
}
