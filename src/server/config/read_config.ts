/** Validates the settings of `wherry up`, and turns them into a Config. */

import { z } from "zod";
import { hostLocalNodeIp } from "../../lib/node_ipv6.ts";
import { parseNonNegativeDurationMs } from "../../node/eviction/settings.ts";
import { acmeFlagShapes, acmeSettingsOf } from "./acme_flags.ts";
import { addressFlagSchemas, addressSettingsOf } from "./address_flags.ts";
import { agentFlagSchema, checkAgentSettings } from "./agent_flags.ts";
import { buildFlagShapes, buildSettingsOf } from "./build_flags.ts";
import { type Config, componentNames, type DatastoreConfig } from "./config.ts";
import { checkExternalIps, externalIpSchema } from "./external_ip_flag.ts";
import { networkFlagSchemas, networkSettingsOf } from "./network_flags.ts";
import { nodeFlagShapes, nodeSettingsOf } from "./node_flags.ts";
import { isValidEndpointAddress } from "./reachable_address.ts";
import { restoreArgumentsOf, restoreFlagShapes } from "./restore_flags.ts";
import {
  absolutePathSchema,
  ConfigError,
  dnsNameSchema,
  ipv4,
  NoAddressYet,
  port,
  readSettings,
  type SettingSources,
  sharedSettingSchemas,
  stringList,
  toNodeName,
} from "./settings.ts";
import { upCommand } from "./up_command.ts";
import { upgradeFlagShapes } from "./upgrade_flags.ts";

const endpoint = z
  .string()
  .regex(
    /^https?:\/\/(\[[0-9a-fA-F:.]+\]|[^/:@[\]]+):\d{1,5}\/?$/,
    "must be URLs such as https://192.0.2.7:2379, of an etcd; SQL databases are not supported",
  )
  .transform((url) => url.replace(/\/$/, ""));

const wholeSecondsError = "must be a whole number of seconds from 0 to 999999999, such as 30";
/**
 * The schema of the --default-*-toleration-seconds flags. It does not use z.coerce, because that would turn an empty
 * value into 0, and pods would be evicted immediately.
 */
const tolerationSeconds = z
  .union([z.string(), z.number()], { error: wholeSecondsError })
  .refine((value) => /^\d{1,9}$/.test(String(value)), wholeSecondsError)
  .transform(Number)
  .default(300);

const Settings = z.strictObject({
  ...sharedSettingSchemas,
  agent: agentFlagSchema,
  "data-dir": absolutePathSchema.default("/var/lib/wherry"),
  "node-name": dnsNameSchema.optional(),
  "https-listen-port": port.default(6443),
  "node-ip": ipv4.optional(),
  "node-external-ip": externalIpSchema,
  "docker-host": z
    .string()
    .regex(/^(unix:\/\/\/|tcp:\/\/|http:\/\/)/, "must start with unix:///, tcp:// or http://")
    .optional(),
  ...networkFlagSchemas,
  ...addressFlagSchemas,
  "write-kubeconfig": absolutePathSchema.optional(),
  "write-kubeconfig-mode": z.coerce
    .string()
    .regex(/^0?[46][046][046]$/, "must be a mode such as 644 or 600")
    .transform((text) => Number.parseInt(text, 8))
    .optional(),
  "kubelet-port": port.default(10250),
  "proxy-health-port": z
    .union([z.literal([0, "0"]).transform(() => 0), port], { error: "must be a port number, or 0" })
    .default(10256),
  "etcd-port": port.optional(),
  "datastore-endpoint": stringList.pipe(z.array(endpoint).min(1, "must name at least one URL")).optional(),
  "datastore-cafile": absolutePathSchema.optional(),
  "datastore-certfile": absolutePathSchema.optional(),
  "datastore-keyfile": absolutePathSchema.optional(),
  disable: stringList
    .pipe(z.array(z.enum(componentNames, { error: `must be one or more of ${componentNames.join(", ")}` })))
    .default([]),
  "default-local-storage-path": absolutePathSchema.optional(),
  "volume-pool-path": absolutePathSchema.optional(),
  "trash-retention": z.coerce
    .string()
    .default("7d")
    .transform((text) =>
      /^\d{1,5}d$/.test(text) ? Number.parseInt(text, 10) * 86_400_000 : parseNonNegativeDurationMs(text),
    )
    .pipe(z.number({ error: "must be a duration such as 12h or 7d, or 0 to turn the trash off" })),
  "built-in-backups": z.enum(["on", "off"], { error: "must be on or off" }).default("on"),
  recover: z.enum(["snapshot", "majority"], { error: "must be snapshot or majority" }).optional(),
  ...restoreFlagShapes,
  "store-reads": z.enum(["quorum", "lease"], { error: "must be quorum or lease" }).optional(),
  "encrypt-resources": stringList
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
  "token-auth-file": absolutePathSchema.optional(),
  "oidc-issuer-url": z.url({ protocol: /^https$/, error: "must be an https URL" }).optional(),
  "oidc-client-id": z.string().min(1).optional(),
  "oidc-client-secret-file": absolutePathSchema.optional(),
  "oidc-username-claim": z.string().min(1).default("sub"),
  "oidc-username-prefix": z.string().optional(),
  "oidc-groups-claim": z.string().min(1).optional(),
  "oidc-groups-prefix": z.string().default(""),
  "oidc-ca-file": absolutePathSchema.optional(),
  ...acmeFlagShapes,
  "audit-policy-file": absolutePathSchema.optional(),
  "audit-log-path": absolutePathSchema.optional(),
  "audit-log-maxage": z.coerce.number().int().min(0).default(0),
  "audit-log-maxbackup": z.coerce.number().int().min(0).default(10),
  "audit-log-maxsize": z.coerce.number().int().min(1).default(100),
  "history-maxage": z.coerce.number().int().min(0).max(365).default(7),
  "history-maxsize": z.coerce.number().int().min(1).default(32),
  "logs-maxsize": z.coerce.number().int().min(1).default(1024),
  "default-not-ready-toleration-seconds": tolerationSeconds,
  "default-unreachable-toleration-seconds": tolerationSeconds,
  "watchdog-device": z
    .string()
    .regex(/^(none|\/dev\/\S+)$/, "must be a device such as /dev/watchdog1, or none")
    .default("/dev/watchdog"),
  ...nodeFlagShapes,
  ...buildFlagShapes,
  ...upgradeFlagShapes,
});

export interface ConfigSources extends SettingSources {
  readonly hostName: () => string;
  /** Returns undefined if the host has no reachable address yet. */
  readonly hostAddress: () => string | undefined;
  /** Whether the host has had enough time since its boot to get an IPv4 address. */
  readonly hasWaitedForDhcp?: () => boolean;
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

/**
 * Returns the source of the OIDC client secret: a file or an environment variable. There is no flag for the secret
 * itself, because any user can read a process's arguments.
 */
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
 * Reads and validates the configuration. Flags override environment variables, variables override the file, and the
 * file overrides the defaults. Throws ConfigError for invalid settings, and NoAddressYet if they are valid but the
 * host's network is not up.
 */
export function readConfig(sources: ConfigSources): Config {
  const { values, sourceOf, givenNames } = readSettings(upCommand, Settings, sources);
  if (values.agent) checkAgentSettings(upCommand, givenNames, values.disable, sourceOf);
  const nodeIpFlag = values["node-ip"];
  if (nodeIpFlag !== undefined && !isValidEndpointAddress(nodeIpFlag))
    throw new ConfigError(
      `${sourceOf("node-ip")} ${nodeIpFlag}: pods reach the API server at this address, so it cannot be loopback, link-local, multicast or 0.0.0.0; ` +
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
  for (const [index, portSetting] of portSettings.entries()) {
    const port = values[portSetting];
    if (port !== undefined && port >= nodePorts.from && port <= nodePorts.to)
      throw new ConfigError(
        `${portSetting} ${port} is within service-node-port-range ${nodePorts.from}-${nodePorts.to}: a NodePort Service could take the port; choose a port outside that range`,
      );
    for (const other of portSettings.slice(index + 1))
      if (values[portSetting] === values[other])
        throw new ConfigError(
          `${portSetting} and ${other} are both ${values[portSetting]}: two listeners cannot share a port; choose different ports`,
        );
  }
  const networks = networkSettingsOf(values, sourceOf);
  const addresses = addressSettingsOf(values, networks, sourceOf);
  const oidc = oidcOf(values, sourceOf);
  const oidcClientSecret = oidcClientSecretOf(values, sources.environment, sourceOf);
  const acme = acmeSettingsOf(values, sourceOf);
  const externalIps = values["node-external-ip"];
  checkExternalIps(externalIps, networks, sourceOf("node-external-ip"));
  const node = { ...nodeSettingsOf(values), ...(externalIps.length > 0 && { externalIps }) };
  // Look up the address last, so that invalid settings are reported without waiting for the network.
  const ipv4Address = nodeIpFlag ?? sources.hostAddress();
  // Nodes reach each other over IPv4, so only a single server can do without it.
  const isAlone = values.server === undefined && !values.agent;
  const nodeIp = ipv4Address ?? (isAlone && sources.hasWaitedForDhcp?.() ? hostLocalNodeIp : undefined);
  if (nodeIp === undefined) throw new NoAddressYet();
  return {
    datastore,
    dataDir: values["data-dir"],
    nodeName: values["node-name"] ?? toNodeName(sources.hostName()),
    nodeIp,
    isNodeIpGiven: nodeIpFlag !== undefined,
    bindAddress: values["bind-address"],
    httpsListenPort: values["https-listen-port"],
    dockerHost: values["docker-host"] ?? (sources.environment.DOCKER_HOST || undefined),
    ...networks,
    ...addresses,
    writeKubeconfig: values["write-kubeconfig"] ?? `${values["data-dir"]}/kubeconfig.yaml`,
    writeKubeconfigMode: values["write-kubeconfig-mode"],
    agent: values.agent,
    server: values.server,
    peerPort: values["peer-port"],
    kubeletPort: values["kubelet-port"],
    proxyHealthPort: values["proxy-health-port"],
    etcdPort: values["etcd-port"],
    token: values.token,
    disable: values.disable,
    localStoragePath: values["default-local-storage-path"] ?? `${values["data-dir"]}/storage`,
    volumePoolPath: values["volume-pool-path"],
    trashRetentionMs: values["trash-retention"],
    hasBuiltInBackups: values["built-in-backups"] === "on",
    storeReads: values["store-reads"] ?? "quorum",
    recover: values.recover,
    restoreArguments: restoreArgumentsOf(values, sourceOf),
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
    logsMaxSizeMb: values["logs-maxsize"],
    tolerationSeconds: {
      notReady: values["default-not-ready-toleration-seconds"],
      unreachable: values["default-unreachable-toleration-seconds"],
    },
    watchdogDevice: values["watchdog-device"],
    disableUpgrade: values["disable-upgrade"] || undefined,
    node,
    builds: buildSettingsOf(values),
    logLevel: values["log-level"],
    logFormat: values["log-format"],
  };
}

/** Returns the settings of the external etcd, or undefined if the embedded store is used. */
function datastoreOf(
  values: z.infer<typeof Settings>,
  sourceOf: (name: string) => string,
): DatastoreConfig | undefined {
  const endpoints = values["datastore-endpoint"];
  const tlsFileSettings = ["datastore-cafile", "datastore-certfile", "datastore-keyfile"] as const;
  if (endpoints === undefined) {
    const unusedSetting = tlsFileSettings.find((name) => values[name] !== undefined);
    if (unusedSetting === undefined) return undefined;
    throw new ConfigError(`${sourceOf(unusedSetting)} requires --datastore-endpoint`);
  }
  const endpointSource = sourceOf("datastore-endpoint");
  if (new Set(endpoints.map((url) => new URL(url).protocol)).size > 1)
    throw new ConfigError(`${endpointSource} mixes http and https URLs: use the same scheme for all`);
  // These settings apply only to the embedded store, so they are rejected with an external etcd.
  const adviceBySetting = {
    server: "to add a server, start it with the same --datastore-endpoint",
    "etcd-port": "connect etcd clients to the external etcd directly",
    recover: "restore an external etcd with etcdctl snapshot restore",
    restore: "a backup is restored into the embedded store",
    "store-reads": "an external etcd confirms reads itself",
  };
  for (const name of ["server", "etcd-port", "recover", "restore", "store-reads"] as const)
    if (values[name] !== undefined)
      throw new ConfigError(`${sourceOf(name)} cannot be used with ${endpointSource}: ${adviceBySetting[name]}`);
  const [caFile, certFile, keyFile] = tlsFileSettings.map((name) => values[name]);
  if ((certFile === undefined) !== (keyFile === undefined))
    throw new ConfigError("--datastore-certfile and --datastore-keyfile must be set together");
  const tlsFileSetting = tlsFileSettings.find((name) => values[name] !== undefined);
  if (tlsFileSetting !== undefined && endpoints.some((url) => url.startsWith("http:")))
    throw new ConfigError(`${sourceOf(tlsFileSetting)} requires https URLs in ${endpointSource}`);
  return { endpoints, caFile, certFile, keyFile };
}
