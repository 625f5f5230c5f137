/**
 * The settings of a Compose service that a pod's spec cannot express, or that depend on the image. They travel in an
 * annotation, which Pod Security does not check, so none of them may grant more than the spec or an image can.
 */
import { z } from "zod";

export const composeSettingsAnnotation = "compose.wherry.io/settings";

/** The tmpfs options that are passed to Docker. */
export const tmpfsOption =
  /^(r[ow]|(no)?(exec|suid|atime)|nodev|relatime|size=\d+[kmgKMG%]?|nr_inodes=\d+[kmg]?|mode=[0-7]+|[ug]id=\d+)$/;

const positive = z.number().int().positive();

export const HealthTiming = z.object({
  periodSeconds: positive.optional(),
  startIntervalSeconds: positive.optional(),
  timeoutSeconds: positive.optional(),
  retries: positive.optional(),
});
export type HealthTiming = z.infer<typeof HealthTiming>;

const ContainerSettings = z.object({
  /** Replaces the image's USER. The spec's runAsUser takes precedence. */
  user: z.string().optional(),
  /** Names of supplementary groups in the image. */
  groups: z.array(z.string()).optional(),
  /** The image's HEALTHCHECK applies, with these overrides. */
  imageHealthCheck: HealthTiming.optional(),
  /** The container is not restarted after it exits by itself: with code 0, or with any code. */
  staysExited: z.enum(["on-success", "always"]).optional(),
  /** Mount paths of volumes that get the image's files while they are empty. */
  fill: z.array(z.string()).optional(),
  /** Mount paths of hostPath volumes that are passed as devices, with their cgroup permissions. */
  devices: z.record(z.string(), z.string().regex(/^[rwm]{1,3}$/)).optional(),
  /** Mount paths of volumes in memory that Docker provides instead, with their options. */
  tmpfs: z.record(z.string(), z.array(z.string().regex(tmpfsOption))).optional(),
  pidsLimit: positive.optional(),
  /** Docker's init process runs as PID 1. */
  init: z.boolean().optional(),
});
export type ContainerSettings = z.infer<typeof ContainerSettings>;

const ComposeSettings = z.object({
  containers: z.record(z.string(), ContainerSettings).default({}),
  /** Names that /etc/hosts resolves to the node. */
  nodeHosts: z.array(z.string().regex(/^[\w.-]+$/)).optional(),
  /** Services that /etc/hosts lists, for a pod that does not use the cluster's DNS server. */
  serviceHosts: z.array(z.string()).optional(),
});
export type ComposeSettings = z.infer<typeof ComposeSettings>;

type Annotated = { readonly metadata?: { readonly annotations?: Readonly<Record<string, string>> | undefined } };

/** Undefined for a pod without the annotation. "invalid" if it cannot be read. */
export function readComposeSettings({ metadata }: Annotated): ComposeSettings | "invalid" | undefined {
  const text = metadata?.annotations?.[composeSettingsAnnotation];
  if (text === undefined) return undefined;
  try {
    return ComposeSettings.parse(JSON.parse(text));
  } catch {
    return "invalid";
  }
}

export function composeSettingsOf(pod: Annotated): ComposeSettings | undefined {
  const settings = readComposeSettings(pod);
  return settings === "invalid" ? undefined : settings;
}

/** The probes that stand for a Docker health check. Docker restarts nothing because of one, and neither do these. */
export function healthProbes(command: readonly string[], timing: HealthTiming, mustGateStart = false) {
  const { periodSeconds = 30, startIntervalSeconds = 5, timeoutSeconds = 30, retries = 3 } = timing;
  const check = { exec: { command: [...command] }, timeoutSeconds };
  // Without it, "interval: 5m" would delay dependent services by five minutes.
  const startupProbe = {
    ...check,
    periodSeconds: Math.min(startIntervalSeconds, periodSeconds),
    failureThreshold: 1_000_000,
  };
  return {
    readinessProbe: { ...check, periodSeconds, failureThreshold: retries },
    ...(mustGateStart || startIntervalSeconds < periodSeconds ? { startupProbe } : {}),
  };
}

interface PodView extends Annotated {
  readonly status: {
    readonly phase?: string | undefined;
    readonly reason?: string | undefined;
    readonly conditions?: readonly { readonly type: string; readonly status: string }[] | undefined;
  };
}

/** Whether the pod is a Compose service that has done its work, as opposed to one that was evicted or shut down. */
export function hasCompleted(pod: PodView): boolean {
  const { phase, reason, conditions = [] } = pod.status;
  if (phase !== "Succeeded" || reason) return false;
  if (conditions.some(({ type, status }) => type === "DisruptionTarget" && status === "True")) return false;
  return Object.values(composeSettingsOf(pod)?.containers ?? {}).some(({ staysExited }) => staysExited !== undefined);
}
