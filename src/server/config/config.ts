/** The settings of `wherry up`: their help, their validation, and the resulting Config. */

import { z } from "zod";
import type { OidcSettings } from "../../api/authentication/oidc_users.ts";
import type { TolerationSeconds } from "../../kinds/core/pod/admission.ts";
import { periodMs } from "../../node/eviction/settings.ts";
import type { NodeSettings } from "../../node/node_settings.ts";
import { type AcmeSettings, acmeFlagShapes, acmeFlags, acmeSettingsOf } from "./acme_flags.ts";
import { type AddressSettings, addressFlagShapes, addressFlags, addressSettingsOf } from "./address_flags.ts";
import { agentSetting, agentShape, checkAgentSettings } from "./agent_flags.ts";
import { evictionFlags } from "./eviction_flags.ts";
import { ingressFlags } from "./ingress_flags.ts";
import { labelFlags } from "./label_flags.ts";
import { type NetworkSettings, networkFlagShapes, networkFlags, networkSettingsOf } from "./network_flags.ts";
import { nodeFlagShapes, nodeFlags, nodeSettingsOf } from "./node_flags.ts";
import { isReachable } from "./reachable_address.ts";
import { restoreArgumentsOf, restoreFlagShapes, restoreFlags } from "./restore_flags.ts";
import {
  absolutePath,
  ConfigError,
  configSetting,
  dnsLabel,
  ipv4,
  listed,
  logSettings,
  memberShapes,
  NoAddressYet,
  port,
  readSettings,
  type ServerCommand,
  type SettingSources,
  serverSetting,
  validName,
} from "./settings.ts";
import { disableUpgradeSetting, upgradeFlagShapes } from "./upgrade_flags.ts";

export const upCommand: ServerCommand = {
  name: "up",
  usage: "wherry up [FLAGS]",
  description:
    "Run a node in the foreground. It prints one line on standard output when its API is serving and its Node is Ready.",
  groups: [
    {
      title: "Node",
      settings: [
        configSetting,
        { name: "data-dir", value: "DIR", help: "Directory for all of the node's state", default: "/var/lib/wherry" },
        { name: "node-name", value: "NAME", help: "Name of this node", defaultDescription: "the hostname" },
        {
          name: "node-ip",
          value: "IP",
          help: "IP address of this node",
          defaultDescription: "the address of the default route's interface",
        },
        ...labelFlags,
        {
          name: "docker-host",
          value: "URL",
          help: "Docker Engine to use",
          defaultDescription: "$DOCKER_HOST, or unix:///var/run/docker.sock",
        },
        {
          name: "disable",
          value: "NAMES",
          help: "Components to disable, comma-separated: scheduler, controllers, kubelet, proxy, dns, ingress, local-storage, load-balancer",
        },
        {
          name: "default-local-storage-path",
          value: "DIR",
          help: "Directory for this node's volumes of the local-path StorageClass",
          default: "DATA-DIR/storage",
        },
        {
          name: "volume-pool-path",
          value: "DIR",
          help: "Directory on a btrfs file system for this node's replicated volumes; without it, they are in DATA-DIR/pool.img",
        },
        {
          name: "trash-retention",
          value: "TIME",
          help: "Time for which deleted volumes, claims and namespaces can be undeleted, such as 12h or 30d; 0 turns the trash off",
          default: "7d",
        },
        {
          name: "write-kubeconfig",
          value: "FILE",
          help: "Path of the admin kubeconfig, which is written with mode 0600",
          default: "DATA-DIR/kubeconfig.yaml",
        },
      ],
    },
    {
      title: "Listeners",
      settings: [
        { name: "bind-address", value: "IP", help: "IP address on which the API server listens", default: "0.0.0.0" },
        { name: "https-listen-port", value: "PORT", help: "Port of the API server", default: "6443" },
        ...addressFlags,
        {
          name: "peer-port",
          value: "PORT",
          help: "Port for traffic between the servers of a cluster",
          default: "2380",
        },
        { name: "kubelet-port", value: "PORT", help: "Port of the kubelet's metrics endpoints", default: "10250" },
        {
          name: "etcd-port",
          value: "PORT",
          help: "Serve the etcd v3 API on this port, to clients with a certificate from DATA-DIR/pki/etcd",
          defaultDescription: "off",
        },
      ],
    },
    {
      title: "Joining and recovery",
      settings: [
        serverSetting,
        agentSetting,
        {
          name: "token",
          value: "TOKEN",
          help: 'A join token from "wherry token create --role server" or "--role agent", for --server. Any other value sets the admin bearer token',
          defaultDescription: "generated at the first start",
        },
        {
          name: "recover",
          value: "MODE",
          help: "Disaster recovery; may lose recent writes.\nsnapshot: start a single-server cluster from the intact part of a corrupt store\nmajority: continue as a one-server cluster after quorum is permanently lost",
        },
        ...restoreFlags,
      ],
    },
    {
      title: "Datastore",
      settings: [
        {
          name: "store-reads",
          value: "MODE",
          help: "How consistent reads are confirmed: quorum asks the other servers each time; lease lets the leader rely on its clock for one second",
          default: "quorum",
        },
        {
          name: "encrypt-resources",
          value: "NAMES",
          help: "Resources to encrypt at rest, such as secrets,configmaps,widgets.example.com",
          default: "secrets",
        },
        {
          name: "datastore-endpoint",
          value: "URLS",
          help: "Use an external etcd (3.4 or later) at these comma-separated URLs, such as https://192.0.2.7:2379",
          defaultDescription: "the embedded store",
        },
        {
          name: "datastore-cafile",
          value: "FILE",
          help: "CA bundle that verifies the external etcd",
          defaultDescription: "the system CAs",
        },
        { name: "datastore-certfile", value: "FILE", help: "Client certificate for the external etcd" },
        { name: "datastore-keyfile", value: "FILE", help: "Private key of --datastore-certfile" },
      ],
    },
    { title: "Networking and DNS", settings: networkFlags },
    { title: "Ingress proxy", settings: ingressFlags },
    { title: "ACME certificates", settings: acmeFlags },
    {
      title: "Authentication",
      settings: [
        {
          name: "token-auth-file",
          value: "FILE",
          help: 'Static bearer tokens, read at startup; each line is token,user,uid,"group1,group2"',
        },
        { name: "oidc-issuer-url", value: "URL", help: "OpenID Connect issuer whose ID tokens the API server accepts" },
        {
          name: "oidc-client-id",
          value: "ID",
          help: "Client ID of this cluster at the issuer, which must be the tokens' audience",
        },
        {
          name: "oidc-client-secret-file",
          value: "FILE",
          help: "File with the client secret for the console's sign-in, read at startup; or set the secret itself in WHERRY_OIDC_CLIENT_SECRET",
          defaultDescription: "a public client",
        },
        { name: "oidc-username-claim", value: "CLAIM", help: "Claim to use as the username", default: "sub" },
        {
          name: "oidc-username-prefix",
          value: "TEXT",
          help: 'Prefix for usernames, or "-" for none',
          defaultDescription: 'the issuer URL and "#"; none for the email claim',
        },
        { name: "oidc-groups-claim", value: "CLAIM", help: "Claim that lists the user's groups" },
        { name: "oidc-groups-prefix", value: "TEXT", help: "Prefix for group names" },
        {
          name: "oidc-ca-file",
          value: "FILE",
          help: "CA bundle that verifies the issuer, in PEM format",
          defaultDescription: "the system CAs",
        },
      ],
    },
    { title: "Pods", settings: nodeFlags },
    {
      title: "Node failure",
      settings: [
        {
          name: "default-not-ready-toleration-seconds",
          value: "SECONDS",
          help: "Time that new pods stay on a node that is not ready before they are evicted, unless they have their own toleration; set it on every server",
          default: "300",
        },
        {
          name: "default-unreachable-toleration-seconds",
          value: "SECONDS",
          help: "Time that new pods stay on a node that is unreachable before they are evicted, unless they have their own toleration; set it on every server",
          default: "300",
        },
        {
          name: "watchdog-device",
          value: "PATH",
          help: "Watchdog that resets this host if the pods of a volume with failoverAfter cannot be stopped; softdog is loaded if the device is missing.\nnone: fail over without a watchdog, at the risk of two writers if the guard process fails",
          default: "/dev/watchdog",
        },
      ],
    },
    { title: "Upgrades", settings: [disableUpgradeSetting] },
    { title: "Eviction and image garbage collection", settings: evictionFlags },
    {
      title: "Audit log",
      settings: [
        {
          name: "audit-policy-file",
          value: "FILE",
          help: "Enable the audit log with this audit.k8s.io/v1 Policy",
          defaultDescription: "off",
        },
        {
          name: "audit-log-path",
          value: "FILE",
          help: "Path of the audit log, which has one JSON event per line",
          default: "DATA-DIR/audit/audit.log",
        },
        {
          name: "audit-log-maxage",
          value: "DAYS",
          help: "Days to retain rotated audit logs; 0 means no limit",
          default: "0",
        },
        {
          name: "audit-log-maxbackup",
          value: "N",
          help: "Number of rotated audit logs to retain; 0 means no limit",
          default: "10",
        },
        { name: "audit-log-maxsize", value: "MB", help: "Size at which the audit log is rotated", default: "100" },
      ],
    },
    {
      title: "Logging and history",
      settings: [
        ...logSettings,
        {
          name: "history-maxage",
          value: "DAYS",
          help: "Days to retain events and the last log lines of containers; with 0, only events are retained, for one hour",
          default: "7",
        },
        { name: "history-maxsize", value: "MB", help: "Maximum size of DATA-DIR/history", default: "32" },
      ],
    },
  ],
  notes: [
    "Exit codes: 0 after SIGTERM or SIGINT; 2 if restarting with the same settings cannot help (invalid flags, or a node that was removed from its cluster); 1 for any other failure.",
  ],
  example: "wherry up --data-dir /srv/wherry --node-name server1",
};

const parts = [
  "scheduler",
  "controllers",
  "kubelet",
  "proxy",
  "dns",
  "ingress",
  "local-storage",
  "load-balancer",
] as const;
export type Part = (typeof parts)[number];

const endpoint = z
  .string()
  .regex(/^https?:\/\/(\[[0-9a-fA-F:.]+\]|[^/:@[\]]+):\d{1,5}\/?$/, "must be URLs such as https://192.0.2.7:2379")
  .transform((url) => url.replace(/\/$/, ""));

const wholeSeconds = "must be a whole number of seconds from 0 to 999999999, such as 30";
/** Not z.coerce, which reads an empty value as 0 and would evict pods immediately. */
const tolerationSeconds = z
  .union([z.string(), z.number()], { error: wholeSeconds })
  .refine((value) => /^\d{1,9}$/.test(String(value)), wholeSeconds)
  .transform(Number)
  .default(300);

const Settings = z.strictObject({
  ...memberShapes,
  agent: agentShape,
  "data-dir": absolutePath.default("/var/lib/wherry"),
  "node-name": dnsLabel.optional(),
  "https-listen-port": port.default(6443),
  "node-ip": ipv4.optional(),
  "docker-host": z
    .string()
    .regex(/^(unix:\/\/\/|tcp:\/\/|http:\/\/)/, "must start with unix:///, tcp:// or http://")
    .optional(),
  ...networkFlagShapes,
  ...addressFlagShapes,
  "write-kubeconfig": absolutePath.optional(),
  "kubelet-port": port.default(10250),
  "etcd-port": port.optional(),
  "datastore-endpoint": listed.pipe(z.array(endpoint).min(1, "must name at least one URL")).optional(),
  "datastore-cafile": absolutePath.optional(),
  "datastore-certfile": absolutePath.optional(),
  "datastore-keyfile": absolutePath.optional(),
  disable: listed.pipe(z.array(z.enum(parts, { error: `must be one or more of ${parts.join(", ")}` }))).default([]),
  "default-local-storage-path": absolutePath.optional(),
  "volume-pool-path": absolutePath.optional(),
  "trash-retention": z.coerce
    .string()
    .default("7d")
    .transform((text) => (/^\d{1,5}d$/.test(text) ? Number.parseInt(text, 10) * 86_400_000 : periodMs(text)))
    .pipe(z.number({ error: "must be a duration such as 12h or 7d, or 0 to turn the trash off" })),
  recover: z.enum(["snapshot", "majority"], { error: "must be snapshot or majority" }).optional(),
  ...restoreFlagShapes,
  "store-reads": z.enum(["quorum", "lease"], { error: "must be quorum or lease" }).optional(),
  "encrypt-resources": listed
    .pipe(
      z.array(
        z
          .string()
          .regex(
            /^[a-z][a-z0-9]*(\.[a-z0-9.-]+)?$/,
            "must be plural resource names such as secrets or widgets.example.com",
          ),
      ),
    )
    .default(["secrets"]),
  "token-auth-file": absolutePath.optional(),
  "oidc-issuer-url": z.url({ protocol: /^https$/, error: "must be an https URL" }).optional(),
  "oidc-client-id": z.string().min(1).optional(),
  "oidc-client-secret-file": absolutePath.optional(),
  "oidc-username-claim": z.string().min(1).default("sub"),
  "oidc-username-prefix": z.string().optional(),
  "oidc-groups-claim": z.string().min(1).optional(),
  "oidc-groups-prefix": z.string().default(""),
  "oidc-ca-file": absolutePath.optional(),
  ...acmeFlagShapes,
  "audit-policy-file": absolutePath.optional(),
  "audit-log-path": absolutePath.optional(),
  "audit-log-maxage": z.coerce.number().int().min(0).default(0),
  "audit-log-maxbackup": z.coerce.number().int().min(0).default(10),
  "audit-log-maxsize": z.coerce.number().int().min(1).default(100),
  "history-maxage": z.coerce.number().int().min(0).max(365).default(7),
  "history-maxsize": z.coerce.number().int().min(1).default(32),
  "default-not-ready-toleration-seconds": tolerationSeconds,
  "default-unreachable-toleration-seconds": tolerationSeconds,
  "watchdog-device": z
    .string()
    .regex(/^(none|\/dev\/\S+)$/, "must be a device such as /dev/watchdog1, or none")
    .default("/dev/watchdog"),
  ...nodeFlagShapes,
  ...upgradeFlagShapes,
});

export interface DatastoreConfig {
  /** "https://192.0.2.7:2379" */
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
  readonly writeKubeconfig: string;
  /** True for a worker node. Its cluster CIDR, Service CIDR and DNS settings are replaced by the cluster's. */
  readonly agent: boolean;
  /** A server of the cluster to join. */
  readonly server: string | undefined;
  readonly peerPort: number;
  readonly kubeletPort: number;
  /** If absent, the etcd API is not served. */
  readonly etcdPort?: number | undefined;
  /** Set if an external etcd replaces the embedded store. */
  readonly datastore?: DatastoreConfig | undefined;
  /** A join token or the admin token; see members/token_flag.ts. */
  readonly token: string | undefined;
  readonly disable: readonly Part[];
  readonly localStoragePath: string;
  /** 0 turns the trash off. */
  readonly trashRetentionMs: number;
  readonly volumePoolPath?: string | undefined;
  /** How reads are made linearizable (store/DESIGN.md). */
  readonly storeReads: "quorum" | "lease";
  /**
   * How to recover from a corrupt single-server store ("snapshot") or from lost quorum ("majority"). If absent, a
   * corrupt store fails the start, and a server without quorum waits.
   */
  readonly recover?: "snapshot" | "majority" | undefined;
  /** The arguments of the `wherry restore` that runs if the data directory has no store. */
  readonly restore?: readonly string[] | undefined;
  readonly tokenAuthFile: string | undefined;
  /** OpenID Connect authentication; see api/authentication/oidc_users.ts. */
  readonly oidc: (Omit<OidcSettings, "caPem"> & { readonly caFile: string | undefined }) | undefined;
  /** For the console's sign-in. Absent for a public client. */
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
  readonly tolerationSeconds: TolerationSeconds;
  /** A device path, or "none" to rely on the guard process alone for fencing. */
  readonly watchdogDevice: string;
  readonly disableUpgrade?: boolean | undefined;
  readonly node: NodeSettings;
  readonly logLevel: "debug" | "info" | "warn" | "error";
  readonly logFormat: "text" | "json";
}

export interface ConfigSources extends SettingSources {
  readonly hostName: () => string;
  /** Returns undefined if the host has no reachable address yet. */
  readonly hostAddress: () => string | undefined;
}

function oidcOf(values: z.infer<typeof Settings>, sourceOf: (name: string) => string): Config["oidc"] {
  const { "oidc-issuer-url": issuerUrl, "oidc-client-id": clientId } = values;
  if (issuerUrl === undefined && clientId === undefined) return undefined;
  if (issuerUrl === undefined || clientId === undefined) {
    const [given, missing] = issuerUrl ? ["oidc-issuer-url", "oidc-client-id"] : ["oidc-client-id", "oidc-issuer-url"];
    throw new ConfigError(`${sourceOf(given)} requires --${missing}: OIDC needs both the issuer and the client ID`);
  }
  return {
    issuerUrl,
    clientId,
    usernameClaim: values["oidc-username-claim"],
    usernamePrefix: values["oidc-username-prefix"],
    groupsClaim: values["oidc-groups-claim"],
    groupsPrefix: values["oidc-groups-prefix"],
    caFile: values["oidc-ca-file"],
  };
}

/** The secret has no flag, because every user of the host can read a process's arguments. */
function oidcClientSecretOf(
  values: z.infer<typeof Settings>,
  { WHERRY_OIDC_CLIENT_SECRET: value }: SettingSources["environment"],
  sourceOf: (name: string) => string,
): Config["oidcClientSecret"] {
  const file = values["oidc-client-secret-file"];
  const secret = file !== undefined ? { file } : value ? { value } : undefined;
  const source = file === undefined ? "WHERRY_OIDC_CLIENT_SECRET" : sourceOf("oidc-client-secret-file");
  if (file !== undefined && value)
    throw new ConfigError(`${source} cannot be used with WHERRY_OIDC_CLIENT_SECRET: set only one of them`);
  if (secret !== undefined && values["oidc-client-id"] === undefined)
    throw new ConfigError(`${source} requires --oidc-issuer-url and --oidc-client-id`);
  return secret;
}

/**
 * Flags override variables, variables override the file, and the file overrides the defaults. Throws ConfigError for
 * invalid settings, and NoAddressYet if they are valid but the host's network is not up.
 */
export function readConfig(sources: ConfigSources): Config {
  const { values, sourceOf, given: names } = readSettings(upCommand, Settings, sources);
  if (values.agent) checkAgentSettings(upCommand, names, values.disable, sourceOf);
  const given = values["node-ip"];
  if (given !== undefined && !isReachable(given))
    throw new ConfigError(
      `${sourceOf("node-ip")} ${given}: pods reach the API server at this address, so it cannot be loopback, link-local, multicast or 0.0.0.0; ` +
        'use the address of one of this host\'s interfaces (see "ip -4 address"), such as --node-ip 192.0.2.7',
    );
  if (values["audit-log-path"] !== undefined && values["audit-policy-file"] === undefined)
    throw new ConfigError(`${sourceOf("audit-log-path")} requires --audit-policy-file, which defines what is audited`);
  const datastore = datastoreOf(values, sourceOf);
  const portSettings = [
    "https-listen-port",
    ...(datastore === undefined ? (["peer-port", "etcd-port"] as const) : []),
  ] as const;
  const nodePorts = values["service-node-port-range"];
  for (const [index, one] of portSettings.entries()) {
    const port = values[one];
    if (port !== undefined && port >= nodePorts.from && port <= nodePorts.to)
      throw new ConfigError(
        `${one} ${port} is within service-node-port-range ${nodePorts.from}-${nodePorts.to}: a NodePort Service could take the port; choose a port outside that range`,
      );
    for (const other of portSettings.slice(index + 1))
      if (values[one] === values[other])
        throw new ConfigError(
          `${one} and ${other} are both ${values[one]}: two listeners cannot share a port; choose different ports`,
        );
  }
  const networks = networkSettingsOf(values, sourceOf);
  const addresses = addressSettingsOf(values, networks, sourceOf);
  const oidc = oidcOf(values, sourceOf);
  const oidcClientSecret = oidcClientSecretOf(values, sources.environment, sourceOf);
  const acme = acmeSettingsOf(values, sourceOf);
  const node = nodeSettingsOf(values);
  // Look up the address last, so that invalid settings are reported without waiting for the network.
  const nodeIp = given ?? sources.hostAddress();
  if (nodeIp === undefined) throw new NoAddressYet();
  return {
    datastore,
    dataDir: values["data-dir"],
    nodeName: values["node-name"] ?? validName(sources.hostName()),
    nodeIp,
    isNodeIpGiven: given !== undefined,
    bindAddress: values["bind-address"],
    httpsListenPort: values["https-listen-port"],
    dockerHost: values["docker-host"] ?? (sources.environment.DOCKER_HOST || undefined),
    ...networks,
    ...addresses,
    writeKubeconfig: values["write-kubeconfig"] ?? `${values["data-dir"]}/kubeconfig.yaml`,
    agent: values.agent,
    server: values.server,
    peerPort: values["peer-port"],
    kubeletPort: values["kubelet-port"],
    etcdPort: values["etcd-port"],
    token: values.token,
    disable: values.disable,
    localStoragePath: values["default-local-storage-path"] ?? `${values["data-dir"]}/storage`,
    volumePoolPath: values["volume-pool-path"],
    trashRetentionMs: values["trash-retention"],
    storeReads: values["store-reads"] ?? "quorum",
    recover: values.recover,
    restore: restoreArgumentsOf(values, sourceOf),
    encryptResources: values["encrypt-resources"].map((name) => {
      const [plural = "", ...group] = name.split(".");
      return { group: group.join("."), plural };
    }),
    tokenAuthFile: values["token-auth-file"],
    oidc,
    oidcClientSecret,
    acme,
    audit:
      values["audit-policy-file"] === undefined
        ? undefined
        : {
            policyFile: values["audit-policy-file"],
            path: values["audit-log-path"] ?? `${values["data-dir"]}/audit/audit.log`,
            maxAgeDays: values["audit-log-maxage"],
            maxBackup: values["audit-log-maxbackup"],
            maxSizeMb: values["audit-log-maxsize"],
          },
    history: { maxDays: values["history-maxage"], maxSizeMb: values["history-maxsize"] },
    tolerationSeconds: {
      notReady: values["default-not-ready-toleration-seconds"],
      unreachable: values["default-unreachable-toleration-seconds"],
    },
    watchdogDevice: values["watchdog-device"],
    disableUpgrade: values["disable-upgrade"] || undefined,
    node,
    logLevel: values["log-level"],
    logFormat: values["log-format"],
  };
}

/** Returns undefined if the embedded store is used. */
function datastoreOf(
  values: z.infer<typeof Settings>,
  sourceOf: (name: string) => string,
): DatastoreConfig | undefined {
  const endpoints = values["datastore-endpoint"];
  const files = ["datastore-cafile", "datastore-certfile", "datastore-keyfile"] as const;
  if (endpoints === undefined) {
    const stray = files.find((name) => values[name] !== undefined);
    if (stray === undefined) return undefined;
    throw new ConfigError(`${sourceOf(stray)} requires --datastore-endpoint`);
  }
  const given = sourceOf("datastore-endpoint");
  if (new Set(endpoints.map((url) => new URL(url).protocol)).size > 1)
    throw new ConfigError(`${given} mixes http and https URLs: use the same scheme for all`);
  // These settings apply only to the embedded store.
  const conflicts = {
    server: "to add a server, start it with the same --datastore-endpoint",
    "etcd-port": "connect etcd clients to the external etcd directly",
    recover: "restore an external etcd with etcdctl snapshot restore",
    restore: "a backup is restored into the embedded store",
    "store-reads": "an external etcd confirms reads itself",
  };
  for (const name of ["server", "etcd-port", "recover", "restore", "store-reads"] as const)
    if (values[name] !== undefined)
      throw new ConfigError(`${sourceOf(name)} cannot be used with ${given}: ${conflicts[name]}`);
  const [caFile, certFile, keyFile] = files.map((name) => values[name]);
  if ((certFile === undefined) !== (keyFile === undefined))
    throw new ConfigError("--datastore-certfile and --datastore-keyfile must be set together");
  const hasFile = files.find((name) => values[name] !== undefined);
  if (hasFile !== undefined && endpoints.some((url) => url.startsWith("http:")))
    throw new ConfigError(`${sourceOf(hasFile)} requires https URLs in ${given}`);
  return { endpoints, caFile, certFile, keyFile };
}
