import { realClock } from "../../env/real/clock.ts";
import type { RelayIdentity } from "../../wherry_api/networking/relay.ts";
import { relayProtocol } from "../../wherry_api/networking/relay_protocol.ts";
import { RelayDataDirectory } from "./data_directory.ts";

/** The relay of this host, for `wherry relay serve`, `identity` and `trust`. */
export function relayHost(dataDir: string, version: string) {
  const directory = new RelayDataDirectory(dataDir);
  return {
    identity(): RelayIdentity {
      const { publicKey } = directory.ensureKeyPair(realClock.now());
      const clusterKey = directory.readClusterKey();
      return { publicKey, protocols: [relayProtocol], version, ...(clusterKey !== undefined && { clusterKey }) };
    },
    trust: (clusterKey: string) => directory.trust(clusterKey),
    serve: () => Promise.reject(new Error("Cannot serve: this build has no data path")),
  };
}
