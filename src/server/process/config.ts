import { z } from "zod";
import type { OidcSettings } from "../../api/authentication/oidc_users.ts";
import type { NodeSettings } from "../../node/node_settings.ts";
import { type AcmeSettings, acmeFlagShapes, acmeFlags, acmeSettingsOf } from "./acme_flags.ts";
import { type NetworkSettings, networkFlagShapes, networkFlags, networkSettingsOf } from "./network_flags.ts";
import { nodeFlagShapes, nodeFlags, nodeSettingsOf } from "./node_flags.ts";
import { isReachable } from "./reachable_address.ts";
import {
  absolutePath,
  ConfigError,
  configSetting,
  dnsLabel,
  flagLines,
  ipv4,
  listed,
  logSettings,
  memberShapes,
  NoAddressYet,
  port,
  readSettings,
  type Setting,
  type SettingSources,
  serverSetting,
  validName,
} from "./settings.ts";

/** In the order in which `wherry up --help` shows them. */
export const settings: readonly Setting[] = [
  { name: "data-dir", value: "DIR", help: "where the node keeps everything (/var/lib/wherry)" },
  configSetting,
  { name: "node-name", value: "NAME", help: "the node's name (the host's name)" },
  { name: "bind-address", value: "IP", help: "where the API listens (0.0.0.0)" },
  { name: "https-listen-port", value: "PORT", help: "the API's port (6443)" },
  { name: "node-ip", value: "IP", help: "the node's address (that of the default route's interface)" },
  { name: "docker-host", value: "URL", help: "the Docker Engine (DOCKER_HOST, else unix:///var/run/docker.sock)" },
  ...networkFlags,
  {
    name: "write-kubeconfig",
    value: "FILE",
    help: "the administrator's kubeconfig (DATA-DIR/kubeconfig.yaml, mode 0600)",
  },
  serverSetting,
  {
    name: "token",
    value: "TOKEN",
    help: "with --server: the token to join with; else the administrator's bearer token (made at the first start)",
  },
  { name: "peer-port", value: "PORT", help: "where servers of a cluster speak with each other (2380)" },
  { name: "kubelet-port", value: "PORT", help: "where monitoring asks for the node's metrics (10250)" },
  {
    name: "etcd-port",
    value: "PORT",
    help: "where etcd v3 clients reach the store, with a certificate of DATA-DIR/pki/etcd (off)",
  },
  {
    name: "datastore-endpoint",
    value: "URLS",
    help: "an etcd v3 (3.4 or later) in place of the embedded store: https://ADDRESS:2379, several separated by commas",
  },
  { name: "datastore-cafile", value: "FILE", help: "the authority of that etcd's certificates (the system's)" },
  { name: "datastore-certfile", value: "FILE", help: "this server's certificate as that etcd's client" },
  { name: "datastore-keyfile", value: "FILE", help: "the key of that certificate" },
  {
    name: "disable",
    value: "NAMES",
    help: "parts to leave out, separated by commas: scheduler, controllers, kubelet, proxy, dns, ingress, local-storage, load-balancer",
  },
  {
    name: "default-local-storage-path",
    value: "DIR",
    help: "where volumes of the class local-path lie on this node (DATA-DIR/storage)",
  },
  {
    name: "recover",
    value: "HOW",
    help: "snapshot: a damaged store, the only one of its cluster, goes on with what is whole; majority: a server whose others are gone for good goes on alone",
  },
  {
    name: "store-reads",
    value: "HOW",
    help: "quorum: each fresh read asks the other servers; lease: the leader trusts its clock for a second (quorum)",
  },
  {
    name: "encrypt-resources",
    value: "NAMES",
    help: "what is encrypted in the store, as in secrets,configmaps,widgets.example.com (secrets)",
  },
  {
    name: "token-auth-file",
    value: "FILE",
    help: 'bearer tokens of more users, read at the start: lines of token,user,uid,"group1,group2"',
  },
  {
    name: "oidc-issuer-url",
    value: "URL",
    help: "who signs people in: an OpenID Connect issuer whose ID tokens the API takes (nobody)",
  },
  { name: "oidc-client-id", value: "ID", help: "what the issuer calls this cluster: the tokens' audience" },
  { name: "oidc-username-claim", value: "CLAIM", help: "the claim that is the user's name (sub)" },
  {
    name: "oidc-username-prefix",
    value: "TEXT",
    help: "what stands before it; - for nothing (the issuer's URL and #; for the claim email nothing)",
  },
  { name: "oidc-groups-claim", value: "CLAIM", help: "the claim that lists the user's groups (none)" },
  { name: "oidc-groups-prefix", value: "TEXT", help: "what stands before each of them" },
  { name: "oidc-ca-file", value: "FILE", help: "the authority of the issuer's certificate, PEM (the system's)" },
  ...acmeFlags,
  { name: "audit-policy-file", value: "FILE", help: "what is audited: a Policy of audit.k8s.io/v1 (nothing)" },
  { name: "audit-log-path", value: "FILE", help: "where to: a line of JSON an event (DATA-DIR/audit/audit.log)" },
  { name: "audit-log-maxage", value: "DAYS", help: "how long old files of it are kept (0: for ever)" },
  { name: "audit-log-maxbackup", value: "N", help: "how many old files of it are kept (10; 0: all)" },
  { name: "audit-log-maxsize", value: "MB", help: "how large a file of it becomes (100)" },
  {
    name: "history-maxage",
    value: "DAYS",
    help: "how long events and last words of containers are remembered (7; 0: events for an hour)",
  },
  { name: "history-maxsize", value: "MB", help: "how much room they may take in DATA-DIR/history (32)" },
  ...nodeFlags,
  ...logSettings,
];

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

const Settings = z.strictObject({
  ...memberShapes,
  "data-dir": absolutePath.default("/var/lib/wherry"),
  "node-name": dnsLabel.optional(),
  "https-listen-port": port.default(6443),
  "node-ip": ipv4.optional(),
  "docker-host": z
    .string()
    .regex(/^(unix:\/\/\/|tcp:\/\/|http:\/\/)/, "must start with unix:///, tcp:// or http://")
    .optional(),
  ...networkFlagShapes,
  "write-kubeconfig": absolutePath.optional(),
  "kubelet-port": port.default(10250),
  "etcd-port": port.optional(),
  "datastore-endpoint": listed.pipe(z.array(endpoint).min(1, "must name at least one URL")).optional(),
  "datastore-cafile": absolutePath.optional(),
  "datastore-certfile": absolutePath.optional(),
  "datastore-keyfile": absolutePath.optional(),
  disable: listed.pipe(z.array(z.enum(parts, { error: `must be among ${parts.join(", ")}` }))).default([]),
  "default-local-storage-path": absolutePath.optional(),
  recover: z.enum(["snapshot", "majority"], { error: "must be snapshot or majority" }).optional(),
  "store-reads": z.enum(["quorum", "lease"], { error: "must be quorum or lease" }).optional(),
  "encrypt-resources": listed
    .pipe(
      z.array(
        z.string().regex(/^[a-z][a-z0-9]*(\.[a-z0-9.-]+)?$/, "must be plurals such as secrets or widgets.example.com"),
      ),
    )
    .default(["secrets"]),
  "token-auth-file": absolutePath.optional(),
  "oidc-issuer-url": z.url({ protocol: /^https$/, error: "must be an https URL" }).optional(),
  "oidc-client-id": z.string().min(1).optional(),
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
  ...nodeFlagShapes,
});

export interface DatastoreConfig {
  /** "https://192.0.2.7:2379" */
  readonly endpoints: readonly string[];
  /** Paths of PEM files. */
  readonly caFile?: string | undefined;
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
}

/** A node's configuration, checked. What only the machine knows (its name, its address) is filled in by up.ts. */
export interface Config extends NetworkSettings {
  readonly dataDir: string;
  readonly nodeName: string;
  readonly nodeIp: string;
  /** It stays as it is; else it follows the machine's. */
  readonly isNodeIpGiven: boolean;
  readonly bindAddress: string;
  readonly httpsListenPort: number;
  readonly dockerHost: string | undefined;
  readonly writeKubeconfig: string;
  /** A server of the cluster to join. */
  readonly server: string | undefined;
  readonly peerPort: number;
  readonly kubeletPort: number;
  /** Absent: there is none. */
  readonly etcdPort?: number | undefined;
  /** An etcd of somebody else's is the store. */
  readonly datastore?: DatastoreConfig | undefined;
  /** With `server` the token to join with, else the administrator's. */
  readonly token: string | undefined;
  readonly disable: readonly Part[];
  readonly localStoragePath: string;
  /** How reads are made linearisable (store/DESIGN.md). */
  readonly storeReads: "quorum" | "lease";
  /** What becomes of a store that is damaged and alone, or of one whose majority is lost; absent: the start is refused, or waits. */
  readonly recover?: "snapshot" | "majority" | undefined;
  /** Encrypted in the store. */
  readonly tokenAuthFile: string | undefined;
  /** People who sign in elsewhere: see api/authentication/oidc_users.ts. */
  readonly oidc: (Omit<OidcSettings, "caPem"> & { readonly caFile: string | undefined }) | undefined;
  readonly encryptResources: readonly { readonly group: string; readonly plural: string }[];
  /** Who certifies the hosts of Ingresses that ask for it. */
  readonly acme: AcmeSettings;
  /** Absent: there is no audit log. */
  readonly audit?:
    | {
        readonly policyFile: string;
        readonly path: string;
        readonly maxAgeDays: number;
        readonly maxBackup: number;
        readonly maxSizeMb: number;
      }
    | undefined;
  /** Of what happened in the cluster; 0 days: none is kept. */
  readonly history: { readonly maxDays: number; readonly maxSizeMb: number };
  readonly node: NodeSettings;
  readonly logLevel: "debug" | "info" | "warn" | "error";
  readonly logFormat: "text" | "json";
}

export interface ConfigSources extends SettingSources {
  readonly hostName: () => string;
  /** Undefined: the machine has none yet that others could reach. */
  readonly hostAddress: () => string | undefined;
}

function oidcOf(values: z.infer<typeof Settings>, sourceOf: (name: string) => string): Config["oidc"] {
  const { "oidc-issuer-url": issuerUrl, "oidc-client-id": clientId } = values;
  if (issuerUrl === undefined && clientId === undefined) return undefined;
  if (issuerUrl === undefined || clientId === undefined) {
    const [given, missing] = issuerUrl ? ["oidc-issuer-url", "oidc-client-id"] : ["oidc-client-id", "oidc-issuer-url"];
    throw new ConfigError(`${sourceOf(given)} is of use only with --${missing}: an issuer signs people in for many`);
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

/**
 * A flag wins over a variable, a variable over the file, the file over the default. Throws ConfigError, and NoAddressYet when all is right but
 * the machine's network is not there.
 */
export function readConfig(sources: ConfigSources): Config {
  const { values, sourceOf } = readSettings({ command: "up", settings }, Settings, sources);
  const given = values["node-ip"];
  if (given !== undefined && !isReachable(given))
    throw new ConfigError(
      `${sourceOf("node-ip")} ${given}: pods reach the API server at this address, so it cannot be loopback, link-local, multicast or 0.0.0.0; ` +
        "give an address of one of this machine's interfaces (ip -4 address lists them), as in --node-ip 192.0.2.7",
    );
  if (values["audit-log-path"] !== undefined && values["audit-policy-file"] === undefined)
    throw new ConfigError(
      `${sourceOf("audit-log-path")} is of use only with --audit-policy-file, which says what is audited`,
    );
  const datastore = datastoreOf(values, sourceOf);
  const listened = [
    "https-listen-port",
    ...(datastore === undefined ? (["peer-port", "etcd-port"] as const) : []),
  ] as const;
  const nodePorts = values["service-node-port-range"];
  for (const [index, one] of listened.entries()) {
    const port = values[one];
    if (port !== undefined && port >= nodePorts.from && port <= nodePorts.to)
      throw new ConfigError(
        `${one} ${port} is within service-node-port-range ${nodePorts.from}-${nodePorts.to}: a Service could take its place; choose a port outside`,
      );
    for (const other of listened.slice(index + 1))
      if (values[one] === values[other])
        throw new ConfigError(
          `${one} and ${other} are both ${values[one]}: each listens by itself; choose ports apart`,
        );
  }
  const networks = networkSettingsOf(values, sourceOf);
  const oidc = oidcOf(values, sourceOf);
  const acme = acmeSettingsOf(values, sourceOf);
  const node = nodeSettingsOf(values);
  // Last: a mistake is told at once, not when the network has come.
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
    writeKubeconfig: values["write-kubeconfig"] ?? `${values["data-dir"]}/kubeconfig.yaml`,
    server: values.server,
    peerPort: values["peer-port"],
    kubeletPort: values["kubelet-port"],
    etcdPort: values["etcd-port"],
    token: values.token,
    disable: values.disable,
    localStoragePath: values["default-local-storage-path"] ?? `${values["data-dir"]}/storage`,
    storeReads: values["store-reads"] ?? "quorum",
    recover: values.recover,
    encryptResources: values["encrypt-resources"].map((name) => {
      const [plural = "", ...group] = name.split(".");
      return { group: group.join("."), plural };
    }),
    tokenAuthFile: values["token-auth-file"],
    oidc,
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
    node,
    logLevel: values["log-level"],
    logFormat: values["log-format"],
  };
}

/** Undefined: the store is the embedded one. */
function datastoreOf(
  values: z.infer<typeof Settings>,
  sourceOf: (name: string) => string,
): DatastoreConfig | undefined {
  const endpoints = values["datastore-endpoint"];
  const files = ["datastore-cafile", "datastore-certfile", "datastore-keyfile"] as const;
  if (endpoints === undefined) {
    const stray = files.find((name) => values[name] !== undefined);
    if (stray === undefined) return undefined;
    throw new ConfigError(`${sourceOf(stray)} is of use only with --datastore-endpoint`);
  }
  const given = sourceOf("datastore-endpoint");
  if (new Set(endpoints.map((url) => new URL(url).protocol)).size > 1)
    throw new ConfigError(`${given} has http and https URLs: want all of one kind`);
  // They are of the embedded store.
  const clashes = {
    server: "servers join one by being started with the same --datastore-endpoint",
    "etcd-port": "etcd has a port of its own",
    recover: "an etcd is restored by etcdctl snapshot restore",
    "store-reads": "an etcd asks its own members",
  };
  for (const name of ["server", "etcd-port", "recover", "store-reads"] as const)
    if (values[name] !== undefined)
      throw new ConfigError(`${sourceOf(name)} does not go together with ${given}: ${clashes[name]}`);
  const [caFile, certFile, keyFile] = files.map((name) => values[name]);
  if ((certFile === undefined) !== (keyFile === undefined))
    throw new ConfigError("--datastore-certfile and --datastore-keyfile are of use only together");
  const hasFile = files.find((name) => values[name] !== undefined);
  if (hasFile !== undefined && endpoints.some((url) => url.startsWith("http:")))
    throw new ConfigError(`${sourceOf(hasFile)} is of use only with https URLs in ${given}`);
  return { endpoints, caFile, certFile, keyFile };
}

export function upHelp(): string {
  return [
    "Usage: wherry up [FLAGS]",
    "",
    "Runs a node in the foreground. Prints one line on standard output when its API answers and its Node is Ready.",
    "",
    "Flags; each also an environment variable (WHERRY_DATA_DIR) and a key of the configuration file (data-dir):",
    ...flagLines(settings),
    "",
    "Ends with 0 when it is told to end, 2 when starting it again in the same way does not help (wrong flags, a server that was",
    "removed from its cluster), 1 otherwise.",
    "",
    "Example: wherry up --data-dir /srv/wherry --node-name boat",
    "",
  ].join("\n");
}
