/**
 * The settings of a Compose service that a pod spec cannot express, or that depend on the image. They are stored in a
 * pod annotation. A setting must never grant a privilege that the user could not already get through a pod spec or an
 * image. See "Compose settings" in node/DESIGN.md.
 */
import { z } from "zod";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";

export const composeSettingsAnnotation = "compose.wherry.io/settings";

/** The tmpfs options that are passed to Docker. */
export const tmpfsOptionPattern =
  /^(r[ow]|(no)?(exec|suid|atime)|nodev|relatime|size=\d+[kmgKMG%]?|nr_inodes=\d+[kmg]?|mode=[0-7]+|[ug]id=\d+)$/;

const positiveInteger = z.number().int().positive();

export const HealthTiming = z.object({
  periodSeconds: positiveInteger.optional(),
  startIntervalSeconds: positiveInteger.optional(),
  timeoutSeconds: positiveInteger.optional(),
  retries: positiveInteger.optional(),
});
export type HealthTiming = z.infer<typeof HealthTiming>;

/** A resource limit of a container. The value -1 means unlimited. */
const Ulimit = z.object({ name: z.string().regex(/^[a-z]+$/), soft: z.number().int(), hard: z.number().int() });
export type Ulimit = z.infer<typeof Ulimit>;

/** Docker's request for GPUs or CDI devices. A count of -1 means all devices. */
const DeviceRequest = z.object({
  driver: z.string().optional(),
  count: z.number().int().optional(),
  ids: z.array(z.string()).optional(),
  capabilities: z.array(z.string()).optional(),
  options: z.record(z.string(), z.string()).optional(),
});
export type DeviceRequest = z.infer<typeof DeviceRequest>;

const hostName = z.string().regex(/^[\w.-]+$/);

const ContainerSettings = z.object({
  /** The user to run as, instead of the image's USER. The spec's runAsUser takes precedence. */
  user: z.string().optional(),
  /** Supplementary groups: numbers, or names in the image. */
  groups: z.array(z.string()).optional(),
  /** If set, the image's HEALTHCHECK is used, with these overrides. */
  imageHealthCheck: HealthTiming.optional(),
  /**
   * Specifies when the container is left stopped instead of being restarted: after exit code 0 ("on-success"), or after
   * any exit ("always").
   */
  staysExited: z.enum(["on-success", "always"]).optional(),
  /**
   * The mount paths of the volumes to pre-populate. If such a volume is empty, the image's files are copied into it.
   */
  fill: z.array(z.string()).optional(),
  /** Mount paths of hostPath volumes that are passed as devices, with their cgroup permissions. */
  devices: z.record(z.string(), z.string().regex(/^[rwm]{1,3}$/)).optional(),
  /** The mount paths of in-memory volumes that are replaced by Docker tmpfs mounts, with their mount options. */
  tmpfs: z.record(z.string(), z.array(z.string().regex(tmpfsOptionPattern))).optional(),
  pidsLimit: positiveInteger.optional(),
  /** The container starts only after a client has attached to it, or after a minute. */
  awaitsAttach: z.boolean().optional(),
  /** Docker's init process runs as PID 1. */
  init: z.boolean().optional(),
  /** The image's CMD runs without its ENTRYPOINT. */
  noEntrypoint: z.boolean().optional(),
  /** The container has only a loopback interface, instead of the pod's network. */
  noNetwork: z.boolean().optional(),
  /**
   * Sets no-new-privileges on a privileged container. The pod spec cannot express this, because Kubernetes rejects
   * allowPrivilegeEscalation: false together with privileged: true.
   */
  noNewPrivileges: z.boolean().optional(),
  ulimits: z.array(Ulimit).optional(),
  deviceRequests: z.array(DeviceRequest).optional(),
  deviceCgroupRules: z.array(z.string()).optional(),
});
export type ContainerSettings = z.infer<typeof ContainerSettings>;

/**
 * The default hard ulimits that containers have on every supported host. Resources that are not listed are unlimited.
 */
const defaultUlimits: Readonly<Record<string, number>> = {
  memlock: 65_536,
  msgqueue: 819_200,
  nice: 0,
  nofile: 524_288,
  rtprio: 0,
  sigpending: 0,
};

/**
 * Whether the settings grant something that would otherwise require a capability or a device.
 *
 * Pod Security admission does not check the annotation. To prevent a bypass, the node applies such settings only if the
 * pod also has a hostPath volume. The baseline and restricted levels reject hostPath volumes, so a pod that was
 * admitted with one is allowed to access the host.
 */
export function needsHostAccess({ ulimits = [], deviceRequests = [], deviceCgroupRules = [] }: ContainerSettings) {
  const isRaised = ({ name, hard }: Ulimit) => (hard < 0 ? Infinity : hard) > (defaultUlimits[name] ?? Infinity);
  return deviceRequests.length > 0 || deviceCgroupRules.length > 0 || ulimits.some(isRaised);
}

/** Whether a Dockerfile's USER or a Compose `user` means root. It does not look at the image's /etc/passwd. */
export const isRootUser = (user: string): boolean => /^(0*|root)(:|$)/.test(user);

const ComposeSettings = z.object({
  containers: z.record(z.string(), ContainerSettings).default({}),
  /** Names that /etc/hosts resolves to the node. */
  nodeHosts: z.array(hostName).optional(),
  /** The service's own names, which /etc/hosts resolves to the pod, so that a server can bind to them. */
  ownHosts: z.array(hostName).optional(),
  /** Additional /etc/hosts entries whose names are not valid in `hostAliases`. */
  otherHosts: z.record(hostName, z.string().regex(/^[\da-f.:]+$/i)).optional(),
  /** The Services to list in /etc/hosts, so that a pod that does not use the cluster's DNS server can resolve them. */
  serviceHosts: z.array(z.string()).optional(),
});
export type ComposeSettings = z.infer<typeof ComposeSettings>;

type Annotated = { readonly metadata?: { readonly annotations?: Readonly<Record<string, string>> | undefined } };

/** Parses the settings annotation. Returns undefined if the pod has none, and "invalid" if it cannot be parsed. */
export function readComposeSettings({ metadata }: Annotated): ComposeSettings | "invalid" | undefined {
  const text = metadata?.annotations?.[composeSettingsAnnotation];
  if (text === undefined) return undefined;
  return tryParseJsonAs(ComposeSettings, text) ?? "invalid";
}

export function composeSettingsOf(pod: Annotated): ComposeSettings | undefined {
  const settings = readComposeSettings(pod);
  return settings === "invalid" ? undefined : settings;
}

/** Converts a Docker health check to probes. As in Docker, a failing check does not restart the container. */
export function healthProbes(command: readonly string[], timing: HealthTiming, forceStartupProbe = false) {
  const { periodSeconds = 30, startIntervalSeconds = 5, timeoutSeconds = 30, retries = 3 } = timing;
  const check = { exec: { command: [...command] }, timeoutSeconds };
  // The startup probe runs more often than the readiness probe, so that the pod becomes ready sooner. Without the
  // startup probe, "interval: 5m" would delay dependent services by five minutes.
  const startupProbe = {
    ...check,
    periodSeconds: Math.min(startIntervalSeconds, periodSeconds),
    failureThreshold: 1_000_000,
  };
  return {
    readinessProbe: { ...check, periodSeconds, failureThreshold: retries },
    ...(forceStartupProbe || startIntervalSeconds < periodSeconds ? { startupProbe } : {}),
  };
}

interface PodView extends Annotated {
  readonly status: {
    readonly phase?: string | undefined;
    readonly reason?: string | undefined;
    readonly conditions?: readonly { readonly type: string; readonly status: string }[] | undefined;
  };
}

/** Whether the pod is a Compose service that ran to completion, as opposed to one that was evicted or shut down. */
export function hasCompleted(pod: PodView): boolean {
  const { phase, reason, conditions = [] } = pod.status;
  if (phase !== "Succeeded" || reason) return false;
  if (conditions.some(({ type, status }) => type === "DisruptionTarget" && status === "True")) return false;
  return Object.values(composeSettingsOf(pod)?.containers ?? {}).some(({ staysExited }) => staysExited !== undefined);
}
