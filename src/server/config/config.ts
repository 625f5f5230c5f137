/** A node's configuration. read_config.ts creates it from flags, environment variables and the configuration file. */

import type { OidcSettings } from "../../api/authentication/oidc_verifier.ts";
import type { BuildSettings } from "../../apps/builds/settings.ts";
import type { TolerationSeconds } from "../../kinds/core/pod/admission.ts";
import type { NodeSettings } from "../../node/node_settings.ts";
import type { AcmeSettings } from "./acme_flags.ts";
import type { AddressSettings } from "./address_flags.ts";
import type { NetworkSettings } from "./network_flags.ts";

/** The components that `--disable` can turn off. */
export const componentNames = [
  "scheduler",
  "controllers",
  "kubelet",
  "proxy",
  "dns",
  "ingress",
  "local-storage",
  "load-balancer",
] as const;
export type ComponentName = (typeof componentNames)[number];

export interface DatastoreConfig {
  /** The etcd client URLs, such as "https://192.0.2.7:2379". */
  readonly endpoints: readonly string[];
  /** Paths of PEM files. */
  readonly caFile?: string | undefined;
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
}

/** A node's validated configuration. up.ts supplies the host's name and address as defaults. */
export interface Config extends AddressSettings, NetworkSettings {
  readonly dataDir: string;
  readonly nodeName: string;
  readonly nodeIp: string;
  /** True if --node-ip was set. Otherwise, the node IP follows changes of the host's address. */
  readonly isNodeIpGiven: boolean;
  readonly bindAddress: string;
  readonly httpsListenPort: number;
  readonly dockerHost: string | undefined;
  /** The path to which the admin kubeconfig is written. */
  readonly writeKubeconfig: string;
  readonly writeKubeconfigMode?: number | undefined;
  /**
   * True for an agent (worker node). An agent gets its cluster CIDR, Service CIDR and DNS settings from the servers
   * instead of from this configuration.
   */
  readonly agent: boolean;
  /** The URL of an existing server, through which this node joins the cluster. */
  readonly server: string | undefined;
  readonly peerPort: number;
  readonly kubeletPort: number;
  /** 0 if the port is turned off. */
  readonly proxyHealthPort: number;
  /** If absent, the etcd API is not served. */
  readonly etcdPort?: number | undefined;
  /** Set if an external etcd replaces the embedded store. */
  readonly datastore?: DatastoreConfig | undefined;
  /** A join token or the admin token; see members/token_flag.ts. */
  readonly token: string | undefined;
  readonly disable: readonly ComponentName[];
  readonly localStoragePath: string;
  /**
   * How long deleted volumes, PVCs and namespaces stay in the trash, from which they can be restored. 0 disables the
   * trash.
   */
  readonly trashRetentionMs: number;
  /** Whether a single server without a schedule backs up to DATA-DIR-backups. */
  readonly hasBuiltInBackups: boolean;
  /** The btrfs directory for this node's replicated volumes. */
  readonly volumePoolPath?: string | undefined;
  /** How reads are made linearizable (store/DESIGN.md). */
  readonly storeReads: "quorum" | "lease";
  /**
   * The disaster recovery mode: "snapshot" for a corrupt single-server store, or "majority" for a lost quorum. Without
   * this setting, a server with a corrupt store fails to start, and a server without quorum waits.
   */
  readonly recover?: "snapshot" | "majority" | undefined;
  /** The arguments for `wherry restore`, which runs at startup if the data directory has no store. */
  readonly restoreArguments?: readonly string[] | undefined;
  readonly tokenAuthFile: string | undefined;
  /** OpenID Connect authentication; see api/authentication/oidc_verifier.ts. */
  readonly oidc: (Omit<OidcSettings, "caPem"> & { readonly caFile: string | undefined }) | undefined;
  /** The OIDC client secret for the console's sign-in. Absent for a public client. */
  readonly oidcClientSecret?: { readonly file: string } | { readonly value: string } | undefined;
  /** The resources that are encrypted at rest. */
  readonly encryptResources: readonly { readonly group: string; readonly plural: string }[];
  /** The ACME CA that issues certificates for Ingresses. */
  readonly acme: AcmeSettings;
  /** If absent, there is no audit log. */
  readonly audit?:
    | {
        readonly policyFile: string;
        readonly path: string;
        readonly maxAgeDays: number;
        readonly maxBackup: number;
        readonly maxSizeMb: number;
      }
    | undefined;
  /** The retention of the event history. A `maxDays` of 0 turns the history off. */
  readonly history: { readonly maxDays: number; readonly maxSizeMb: number };
  readonly logsMaxSizeMb: number;
  readonly tolerationSeconds: TolerationSeconds;
  /**
   * The watchdog device for volume fencing, or "none". Before a volume fails over to another node, a Wherry helper
   * process freezes this node's pods that use the volume. If that fails, the watchdog resets the host.
   */
  readonly watchdogDevice: string;
  readonly disableUpgrade?: boolean | undefined;
  readonly node: NodeSettings;
  readonly builds: BuildSettings;
  readonly logLevel: "debug" | "info" | "warn" | "error";
  readonly logFormat: "text" | "json";
}
