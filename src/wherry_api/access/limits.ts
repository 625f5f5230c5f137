/** The limits of an app that a `deploy` user can change, and the NetworkPolicy that stores them. */
import * as z from "zod/mini";
import type { NetworkPolicy, NetworkPolicyPeer } from "../../kinds/networking/network_policy.ts";
import { tryParseJson } from "../../lib/json/try_parse.ts";
import { fieldOf } from "../../lib/record.ts";
import { linkLocalCidr } from "../networking/link_local.ts";
import { accessLabel, limitsAnnotation, limitsPolicyName } from "./names.ts";

/** What a workload's own settings keep in backups (`cluster/inventory/backup_settings.ts`). */
const WorkloadBackups = z.object({
  kind: z.string(),
  name: z.string(),
  project: z.optional(z.string()),
  isContinuous: z.boolean(),
  /** Digests, by annotation. */
  commands: z.record(z.string(), z.string()),
  /** A digest of its containers' commands and arguments. */
  program: z.optional(z.string()),
  /** What it writes to. `id` is a claim's UID or a host path. */
  data: z.array(z.object({ id: z.string(), subPath: z.string(), mayHoldDatabase: z.boolean() })),
  paths: z.array(
    z.object({ path: z.string(), isWritten: z.boolean(), saved: z.string(), excludes: z.array(z.string()) }),
  ),
});
export type WorkloadBackups = z.infer<typeof WorkloadBackups>;

/** The cause in the refusal of a change of what is backed up. */
export const backupLimitCause = "BackupSettingsProtected";

const StoredLimits = z.object({
  /** The namespace's apps, the invited one first. */
  apps: z.array(z.string()),
  /** Texts from reach.ts. */
  allowed: z.array(z.string()),
  /** Those of `allowed` that only read the project's own files, so that an invitation gives nothing away with them. */
  ownFiles: z.optional(z.array(z.string())),
  clusterCidr: z.string(),
  /** Set until the first `deploy` invitation. The policy then limits nothing, and only keeps `allowed`. */
  isPending: z.optional(z.boolean()),
  /** The workloads that were deleted or have lost a host path, the latest first. */
  past: z.optional(z.array(WorkloadBackups)),
});
export type Limits = z.infer<typeof StoredLimits> & { readonly namespace: string };

export const networkLabelPrefixes = ["network.compose.wherry.io/", "shared-network.compose.wherry.io/"];

export const networksOfLabels = (labels: unknown): string[] =>
  Object.keys(labels ?? {}).flatMap((key) =>
    networkLabelPrefixes.flatMap((prefix) => (key.startsWith(prefix) ? key.slice(prefix.length) : [])),
  );

export const apiTokenAccess = "a token for the API";
export const linkLocalAccess = "connections to link-local addresses";
export const networkAccess = (name: string): string => `access to other apps on the network ${name}`;
export const namespaceAccess = (name: string): string => `connections to the namespace ${name}`;
/** `port` is a port of the servers, such as "587/TCP". */
export const publishedPortAccess = (namespace: string, port: string): string =>
  `connections to the published port ${port} of ${namespace}`;

export function allowedPortsOf({ allowed }: Pick<Limits, "allowed">) {
  return allowed.flatMap((text) => {
    const [, port, protocol = "", namespace = ""] =
      /^connections to the published port ([1-9]\d*)\/(TCP|UDP) of (\S+)$/.exec(text) ?? [];
    return Number(port) <= 65_535 ? { namespace, protocol: protocol.toLowerCase(), port: Number(port) } : [];
  });
}

export const isConnectionAccess = (text: string): boolean =>
  text.startsWith(namespaceAccess("")) || allowedPortsOf({ allowed: [text] }).length > 0;

/** A damaged annotation allows nothing. */
export function limitsOf(namespace: string, policy: unknown): Limits {
  const stored = tryParseJson(String(fieldOf(policy, "metadata", "annotations", limitsAnnotation)));
  const fallback = { apps: [namespace], allowed: [], clusterCidr: "0.0.0.0/1" };
  return { ...(StoredLimits.safeParse(stored).data ?? fallback), namespace };
}

export const isAllowedBy = ({ allowed }: Limits, access: string): boolean =>
  allowed.includes(access) || allowed.includes(access.replace(/^read access/, "write access"));

/**
 * The app's pods reach each other, DNS, the hosts outside the cluster, and the pods that `allowed` names. The nodes add
 * the rules for published ports (`policy/limits_rules.ts`).
 */
export function limitsPolicy(limits: Limits): NetworkPolicy {
  const { namespace, apps, allowed, ownFiles, clusterCidr, isPending, past } = limits;
  const named = (prefix: string) => allowed.flatMap((one) => (one.startsWith(prefix) ? one.slice(prefix.length) : []));
  const inNamespace = (name: string) => ({
    namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": name } },
  });
  // A cloud's metadata service, which has the server's credentials, has a link-local address. So does Wherry's proxy,
  // which would lead to other apps.
  const closedLinkLocal = allowed.includes(linkLocalAccess) ? "169.254.43.1/32" : linkLocalCidr;
  const peers: NetworkPolicyPeer[] = [
    { podSelector: {} },
    { ipBlock: { cidr: "0.0.0.0/0", except: [clusterCidr, closedLinkLocal] } },
    ...named(namespaceAccess("")).map(inNamespace),
    ...named(networkAccess("")).flatMap((network) =>
      networkLabelPrefixes.map((prefix) => ({
        namespaceSelector: {},
        podSelector: { matchLabels: { [prefix + network]: "true" } },
      })),
    ),
  ];
  const stored = { apps, allowed: [...new Set(allowed)].sort(), ownFiles, clusterCidr, isPending, past };
  // No pod has this label.
  const podSelector = isPending ? { matchLabels: { [accessLabel]: "pending" } } : {};
  return {
    metadata: {
      namespace,
      name: limitsPolicyName,
      labels: { [accessLabel]: "limits" },
      annotations: { [limitsAnnotation]: JSON.stringify(stored) },
    },
    spec: { podSelector, policyTypes: ["Egress"], egress: [{ to: peers }] },
  };
}
