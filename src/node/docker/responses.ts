/** Schemas for the parts of Docker's API responses that Wherry reads, and conversions to the kubelet's types. */

import { z } from "zod";
import { contentDigestOf, ImageInspection, sourceRepositoriesOf } from "../../lib/images/inspection.ts";
import { postgresOfConfig, variableOfConfig } from "../../wherry_api/deploy/postgres_image.ts";
import { labels, sandboxName } from "../container/names.ts";
import type { ObservedContainer, ObservedImage, ObservedSandbox } from "../container/runtime.ts";
import { startFailureCause } from "./errors.ts";

const stringMap = z
  .record(z.string(), z.string())
  .nullish()
  .transform((value) => value ?? {});

export const Version = z.object({
  Version: z.string(),
  ApiVersion: z.string(),
  MinAPIVersion: z.string().default(""),
  Arch: z.string(),
});
export const Info = z.object({
  ServerVersion: z.string(),
  OperatingSystem: z.string(),
  KernelVersion: z.string(),
  LiveRestoreEnabled: z.boolean().default(false),
  CgroupDriver: z.string().default("cgroupfs"),
  CgroupVersion: z.string().default("1"),
  ContainerdCommit: z.object({ ID: z.string().default("") }).nullish(),
  /** Empty unless the Container Device Interface is enabled. */
  CDISpecDirs: z.array(z.string()).nullish(),
  DockerRootDir: z.string().default(""),
  /** The storage driver, or containerd's snapshotter. */
  Driver: z.string().default(""),
  DriverStatus: z.array(z.array(z.string())).nullish(),
  /** Present since API 1.46. */
  Containerd: z.object({ Address: z.string().optional() }).nullish(),
  /** For example "name=apparmor", "name=seccomp,profile=default" or "name=selinux". */
  SecurityOptions: z.array(z.string()).nullish(),
  DefaultRuntime: z.string().default("runc"),
  Runtimes: z.record(z.string(), z.object({ status: z.record(z.string(), z.string()).nullish() })).nullish(),
});
export const CreateResponse = z.object({ Id: z.string() });
const ContainerSummary = z.object({
  Id: z.string(),
  State: z.string(),
  Image: z.string().default(""),
  ImageID: z.string().default(""),
  /** Seconds since the epoch. */
  Created: z.number().default(0),
  Labels: stringMap,
});
export type ContainerSummary = z.infer<typeof ContainerSummary>;
export const ContainerSummaries = z.array(ContainerSummary);
export const InspectedContainer = z.object({
  Id: z.string(),
  Created: z.string(),
  Image: z.string(),
  LogPath: z.string().optional(),
  State: z.object({
    Status: z.string(),
    Pid: z.number(),
    ExitCode: z.number(),
    OOMKilled: z.boolean().default(false),
    Error: z.string().default(""),
    StartedAt: z.string(),
    FinishedAt: z.string(),
  }),
  Config: z.object({ Image: z.string(), Tty: z.boolean(), StdinOnce: z.boolean().default(false), Labels: stringMap }),
  HostConfig: z.object({
    PidMode: z.string().default(""),
    IpcMode: z.string().default(""),
    CgroupParent: z.string().default(""),
    DeviceRequests: z.array(z.unknown()).nullish(),
  }),
});
export type InspectedContainer = z.infer<typeof InspectedContainer>;

/**
 * Builds an inspection result from a container's list entry. The container must be in the "created" state. Unlike a
 * real inspection, the result does not include the error of a failed start.
 */
export function inspectionFromSummary({
  Id,
  State,
  Image,
  ImageID,
  Created: seconds,
  Labels,
}: ContainerSummary): InspectedContainer {
  const zeroTime = "0001-01-01T00:00:00Z";
  return {
    Id,
    Created: new Date(seconds * 1000).toISOString(),
    Image: ImageID,
    State: {
      Status: State,
      Pid: 0,
      ExitCode: 0,
      OOMKilled: false,
      Error: "",
      StartedAt: zeroTime,
      FinishedAt: zeroTime,
    },
    Config: { Image, Tty: false, StdinOnce: false, Labels },
    HostConfig: { PidMode: "", IpcMode: "", CgroupParent: "" },
  };
}

/** Durations are in nanoseconds, and 0 selects the default. */
const Healthcheck = z.object({
  Test: z.array(z.string()).nullish(),
  Interval: z.number().nullish(),
  Timeout: z.number().nullish(),
  StartInterval: z.number().nullish(),
  Retries: z.number().nullish(),
});

export const InspectedImage = ImageInspection.extend({
  Size: z.number(),
  Config: z
    .looseObject({
      User: z.string().default(""),
      Healthcheck: Healthcheck.nullish(),
      Env: z.array(z.string()).nullish(),
      Shell: z.array(z.string()).nullish(),
      ExposedPorts: z.record(z.string(), z.unknown()).nullish(),
      Volumes: z.record(z.string(), z.unknown()).nullish(),
    })
    .nullish(),
  /** Only in the containerd store, since API 1.48, and only on request. */
  Manifests: z
    .array(
      z.object({
        ID: z.string(),
        /** False if the store lacks the manifest or any of its blobs. */
        Available: z.boolean(),
        Size: z.object({ Content: z.number() }),
        /** Absent for an attestation. The architecture is empty if Docker does not know it. */
        ImageData: z.object({ Platform: z.object({ architecture: z.string().default("") }) }).nullish(),
      }),
    )
    .nullish(),
});
export type InspectedImage = z.infer<typeof InspectedImage>;
export const ImageSummaries = z.array(InspectedImage.pick({ Id: true, RepoTags: true, RepoDigests: true, Size: true }));
export const InspectedExec = z.object({
  Running: z.boolean(),
  ExitCode: z.number().nullish(),
  Pid: z.number().nullish(),
});
export const DockerEvent = z.object({
  status: z.string().optional(),
  Action: z.string().optional(),
  Actor: z.object({ ID: z.string().optional(), Attributes: stringMap }).optional(),
});
export const Progress = z.object({
  stream: z.string().optional(),
  // Deprecated since API 1.48, in favour of errorDetail.
  error: z.string().optional(),
  errorDetail: z.object({ message: z.string() }).optional(),
});

function timeMs(text: string): number | undefined {
  return text.startsWith("0001-") ? undefined : Date.parse(text);
}

function stateOf(status: string): "created" | "running" | "exited" {
  if (status === "created") return "created";
  return status === "running" || status === "paused" || status === "restarting" ? "running" : "exited";
}

const podOf = (containerLabels: Readonly<Record<string, string>>) => ({
  namespace: containerLabels[labels.podNamespace] ?? "",
  name: containerLabels[labels.podName] ?? "",
  uid: containerLabels[labels.podUid] ?? "",
});

export function isSandbox(inspected: InspectedContainer): boolean {
  return inspected.Config.Labels[labels.containerName] === sandboxName;
}

export function observedSandbox(inspected: InspectedContainer): ObservedSandbox {
  const containerLabels = inspected.Config.Labels;
  const address = containerLabels[labels.podAddress];
  return {
    id: inspected.Id,
    pod: podOf(containerLabels),
    attempt: Number(containerLabels[labels.attempt] ?? 0),
    state: stateOf(inspected.State.Status),
    ...(inspected.State.Pid > 0 ? { pid: inspected.State.Pid } : {}),
    ...(address === undefined ? {} : { podAddress: address }),
    labels: containerLabels,
    createdAtMs: Date.parse(inspected.Created),
  };
}

export function observedContainer(inspected: InspectedContainer): ObservedContainer {
  const { State: state } = inspected;
  const containerLabels = inspected.Config.Labels;
  const createdAtMs = Date.parse(inspected.Created);
  // Docker leaves a container that failed to start in "created", with an exit code and an error. The kubelet treats it
  // as exited.
  const failedToStart = state.Status === "created" && state.Error !== "";
  const hasExited = failedToStart || stateOf(state.Status) === "exited";
  const startedAtMs = timeMs(state.StartedAt);
  // Make sure that the finish time is not before the start time. Docker can report the two out of order for a
  // short-lived container, because containerd may record the exit before Docker has recorded the start.
  const endMs = timeMs(state.FinishedAt) ?? startedAtMs ?? createdAtMs;
  const finishedAtMs = hasExited ? Math.max(endMs, startedAtMs ?? endMs) : undefined;
  return {
    id: inspected.Id,
    sandboxId: containerLabels[labels.sandbox] ?? "",
    pod: podOf(containerLabels),
    name: containerLabels[labels.containerName] ?? "",
    attempt: Number(containerLabels[labels.attempt] ?? 0),
    state: hasExited ? "exited" : stateOf(state.Status),
    image: containerLabels[labels.image] ?? inspected.Config.Image,
    imageId: inspected.Image,
    ...(hasExited ? { exitCode: state.ExitCode, oomKilled: state.OOMKilled } : {}),
    ...(state.Error === "" ? {} : { error: startFailureCause(state.Error) }),
    createdAtMs,
    ...(startedAtMs === undefined ? {} : { startedAtMs }),
    ...(finishedAtMs === undefined ? {} : { finishedAtMs }),
    labels: containerLabels,
  };
}

/**
 * Filters out entries that are not tags: "<none>" from older Docker versions, and digests from the containerd image
 * store.
 */
const tagsOf = (names: readonly string[]) => names.filter((name) => !name.includes("<none>") && !name.includes("@"));

export function observedImageFromSummary({
  Id,
  RepoTags,
  Size,
}: z.infer<typeof ImageSummaries>[number]): ObservedImage {
  return { id: Id, tags: tagsOf(RepoTags), sizeBytes: Size, user: "" };
}

export function observedImage(inspected: InspectedImage, reportsImageSources: boolean): ObservedImage {
  const contentDigest = contentDigestOf(inspected);
  const sourceRepositories = sourceRepositoriesOf(inspected, reportsImageSources);
  const exposedPorts = Object.keys(inspected.Config?.ExposedPorts ?? {})
    .filter((port) => /^\d+(\/tcp)?$/i.test(port))
    .map((port) => Number.parseInt(port, 10))
    .sort((a, b) => a - b);
  const postgres = postgresOfConfig(inspected.Config);
  const initdbArgs = variableOfConfig(inspected.Config, "POSTGRES_INITDB_ARGS");
  return {
    id: inspected.Id,
    tags: tagsOf(inspected.RepoTags),
    sizeBytes: inspected.Size,
    ...(initdbArgs === undefined ? {} : { initdbArgs }),
    ...(contentDigest === undefined ? {} : { content: contentDigest, layers: inspected.RootFS?.Layers ?? [] }),
    ...(sourceRepositories === undefined ? {} : { sources: sourceRepositories }),
    ...(inspected.RepoDigests.length === 0 ? {} : { digests: inspected.RepoDigests }),
    user: inspected.Config?.User ?? "",
    ...(inspected.Architecture ? { architecture: inspected.Architecture } : {}),
    ...(exposedPorts.length === 0 ? {} : { exposedPorts }),
    ...(inspected.Config?.Volumes ? { volumes: Object.keys(inspected.Config.Volumes) } : {}),
    ...healthCheckOf(inspected.Config),
    ...(postgres && { postgres }),
  };
}

function healthCheckOf(config: InspectedImage["Config"]): Pick<ObservedImage, "healthCheck"> {
  const { Test, Interval, Timeout, StartInterval, Retries } = config?.Healthcheck ?? {};
  const [kind, ...args] = Test ?? [];
  if (kind !== "CMD" && kind !== "CMD-SHELL") return {};
  const seconds = (nanos: number | null | undefined) => (nanos ? Math.max(1, Math.round(nanos / 1e9)) : undefined);
  return {
    healthCheck: {
      command: kind === "CMD" ? args : [...(config?.Shell ?? ["/bin/sh", "-c"]), ...args],
      periodSeconds: seconds(Interval),
      timeoutSeconds: seconds(Timeout),
      startIntervalSeconds: seconds(StartInterval),
      retries: Retries || undefined,
    },
  };
}
