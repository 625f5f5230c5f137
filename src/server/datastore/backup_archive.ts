import type { Client } from "../../client/client.ts";
import { type BackupInfo, type Credentials, writeArchive } from "../../data/backup/archive.ts";
import { type Clock, rfc3339 } from "../../env/clock.ts";
import type { KeyPair } from "../../env/pki.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import type { ClusterStore } from "../../store/cluster.ts";
import type { Config } from "../config/config.ts";
import type { KeyRing } from "./encryption.ts";

/** The inputs of a backup. */
export interface BackupSource {
  readonly store: ClusterStore;
  readonly client: Client;
  readonly clock: Clock;
  readonly config: Config;
  /** Wherry's version. */
  readonly version: string;
  readonly ca: KeyPair;
  readonly adminToken: string;
  readonly encryption: Pick<KeyRing, "keys">;
}

/**
 * Streams a backup archive of the cluster's state and credentials. The function starts by reading the kube-system
 * Namespace. This consistent read also ensures that this server's copy of the store has caught up before it is
 * archived.
 */
export async function* streamBackupArchive(source: BackupSource, hasVolumeData?: boolean): AsyncGenerator<Uint8Array> {
  const { store, clock, client, config, ca, adminToken, encryption, version } = source;
  const { metadata } = await client.get(namespaceKind, { name: "kube-system" });
  const info: BackupInfo = {
    created: rfc3339(clock.now()),
    clusterUid: metadata.uid,
    wherry: version,
    hasVolumeData,
    settings: {
      "cluster-cidr": config.clusterCidr,
      "service-cidr": config.serviceCidr,
      "service-node-port-range": `${config.nodePortRange.from}-${config.nodePortRange.to}`,
      "cluster-dns": config.clusterDns,
      "cluster-domain": config.clusterDomain,
    },
  };
  const encoder = new TextEncoder();
  const credentials: Credentials = {
    "ca.key": encoder.encode(ca.privateKeyPem),
    "ca.crt": encoder.encode(ca.certificatePem),
    "admin.token": encoder.encode(`${adminToken}\n`),
    "encryption.keys": encoder.encode(`${encryption.keys.join("\n")}\n`),
  };
  yield* writeArchive(info, credentials, store.backup());
}
