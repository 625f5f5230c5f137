/** Creates and starts the containers of one pod, and records why a container is waiting. */

import { describeError } from "../../env/log.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { platformProblem } from "../../lib/images/platform.ts";
import { composeProjectLabel, imagePulledReason, imagePullLabel } from "../../wherry_api/deploy/compose_label.ts";
import { exactImageOf, imageNamesOf } from "../../wherry_api/deploy/exact_images.ts";
import { pulledImageMessage, registryUnavailableReason, strictPull } from "../../wherry_api/deploy/pulled_image.ts";
import { missingMountAnnotation, missingMountReason } from "../../wherry_api/storage/missing_mount.ts";
import { withDevices } from "../devices/choice.ts";
import type { ImageEventRecorder } from "../images/puller.ts";
import { normalizedName } from "../images/reference.ts";
import { type ContainerStart, instancesOf } from "../pod/actions.ts";
import type { PodDirectory } from "../pod/directory.ts";
import { ensurePodAddress, runtimeHandlerOf } from "../pod/runtime_class.ts";
import { readPullCredentials } from "../pod/sources.ts";
import type { WaitingState } from "../pod/status.ts";
import type { PodContext } from "../pod/worker_context.ts";
import { type AnyVolume, imageVolumesOf, volumeDevices, wantsRecursiveReadOnly } from "../volumes/pod_volumes.ts";
import { VolumeError } from "../volumes/volume_error.ts";
import type { BackOff } from "./back_off.ts";
import { containerSettings, withComposeSettings } from "./compose.ts";
import { containerConfig } from "./config.ts";
import { type DatabaseSetupWatch, dataDirectoryOf } from "./database_setup.ts";
import { readFileKeyValues } from "./env_file.ts";
import { ConfigError, environmentOf } from "./environment.ts";
import { hookTimeoutMs, runHook } from "./lifecycle_hook.ts";
import { type ContainerConfig, type ImageAccounts, RuntimeError } from "./runtime.ts";
import { requestsConfinement, seLinuxWarning } from "./selinux.ts";
import { withSmallSegments } from "./wal_segments.ts";

export interface PreparedContainer {
  readonly start: ContainerStart;
  readonly id: string;
  /** Set for a database's server. */
  readonly database?: { readonly directory: string; readonly config: ContainerConfig } | undefined;
}

const configRetryMs = 5000;
const configSourcesMaxAgeMs = 1000;

const runsNodeTag = (pod: Observed<Pod>, tag: string) =>
  [composeProjectLabel, imagePullLabel].every((label) => pod.metadata.labels?.[label] === undefined) &&
  imageNamesOf(pod).some((name) => normalizedName(name) === normalizedName(tag));

export class ContainerStarter {
  readonly #podContext: PodContext;
  readonly #directory: PodDirectory;
  readonly #backOff: BackOff;
  readonly #setup: DatabaseSetupWatch;
  readonly #waitingStates = new Map<string, WaitingState>();

  constructor(podContext: PodContext, directory: PodDirectory, backOff: BackOff, setup: DatabaseSetupWatch) {
    this.#setup = setup;
    this.#podContext = podContext;
    this.#directory = directory;
    this.#backOff = backOff;
  }

  /** Why the container could not be started, for its status. */
  waitingState(container: string): WaitingState | undefined {
    return this.#waitingStates.get(container);
  }

  clearWaiting(container: string): void {
    this.#waitingStates.delete(container);
  }

  /**
   * Creates the container without starting it. On failure, returns a retry delay, or undefined if a retry cannot
   * succeed until the pod changes. If the sandbox has failed too, throws the sandbox's error instead, because that is
   * the root cause.
   */
  async prepare(
    pod: Observed<Pod>,
    start: ContainerStart,
    sandboxId: string,
    podIp: string,
    sandboxReady: Promise<void>,
  ): Promise<PreparedContainer | { readonly retryMs: number } | undefined> {
    const { name } = start.container;
    // Each sync would otherwise pull again, until the deploy deletes the pod in the middle of a pull.
    if (this.#waitingStates.get(name)?.reason === imagePulledReason) return undefined;
    try {
      return await this.#create(pod, start, sandboxId, podIp, sandboxReady);
    } catch (error) {
      await sandboxReady;
      if (error instanceof VolumeError) {
        this.#podContext.recordEvent("Warning", error.reason, error.message, undefined, error.annotations);
        if (error.annotations?.[missingMountAnnotation] !== undefined)
          return this.#setWaiting(name, { reason: missingMountReason, message: error.problem }, configRetryMs);
        if (this.#waitingStates.get(name)?.reason === missingMountReason) this.#waitingStates.delete(name);
        return { retryMs: configRetryMs };
      }
      if (error instanceof ConfigError) {
        this.#podContext.recordEvent("Warning", "Failed", `Error: ${error.message}`, name);
        return this.#setWaiting(name, { reason: "CreateContainerConfigError", message: error.message }, configRetryMs);
      }
      if (error instanceof RuntimeError && error.code !== "Unavailable" && error.code !== "NotFound") {
        const message = `Error response from daemon: ${dockerMessage(error)}`;
        this.#podContext.recordEvent("Warning", "Failed", `Error: ${message}`, name);
        return this.#setWaiting(name, { reason: "CreateContainerError", message }, configRetryMs);
      }
      if (this.#podContext.terminationSignal.aborted) return undefined;
      throw error;
    }
  }

  #setWaiting(
    container: string,
    waiting: WaitingState,
    retryMs: number | undefined,
  ): { readonly retryMs: number } | undefined {
    this.#waitingStates.set(container, waiting);
    return retryMs === undefined ? undefined : { retryMs };
  }

  async #create(
    pod: Observed<Pod>,
    start: ContainerStart,
    sandboxId: string,
    podIp: string,
    sandboxReady: Promise<void>,
  ): Promise<PreparedContainer | { readonly retryMs: number } | undefined> {
    const { container, attempt } = start;
    const { context, identity, terminationSignal } = this.#podContext;
    const { client, puller, runtime, clock, hostInfo, seccompProfileRoot, settings } = context;
    const { name } = container;
    const recordEvent = (type: "Normal" | "Warning", reason: string, message: string) =>
      this.#podContext.recordEvent(type, reason, message, name);
    const startedMs = clock.monotonicMs();
    const { image: reference = "" } = container;
    const isStrictPull = pod.metadata.labels?.[imagePullLabel] === strictPull;
    // An app's update must not change the image that a plain workload gets at its next restart.
    const sharesTag = isStrictPull && context.assignedPods().some((other) => runsNodeTag(other, reference));
    const putTagBack = sharesTag ? await puller.rememberTag(reference) : undefined;
    // An unresponsive storage server may block the pod's start, but must not block its termination.
    const volumes = Promise.race([this.#directory.prepare(pod, podIp), this.#podContext.terminationRejection]);
    const exact = exactImageOf(pod, container.image);
    const credentials = (image: string) => readPullCredentials(client, pod, image);
    const pull = [identity.uid, container, recordEvent, terminationSignal, credentials] as const;
    const [pullResult, { volumeStorage: storage, sources: preparedSources, readAtMs }] = await Promise.all([
      exact === undefined ? puller.ensure(...pull) : puller.ensureExact(exact, ...pull),
      volumes,
    ]);
    if (pullResult.outage !== undefined && isStrictPull)
      return this.#setWaiting(name, { reason: registryUnavailableReason, message: pullResult.outage }, undefined);
    if (!("image" in pullResult)) return this.#setWaiting(name, pullResult.waiting, pullResult.retryMs);
    // A deploy creates pods with this label only to pull images. Their containers must not start.
    if (pod.metadata.labels?.[imagePullLabel] !== undefined) {
      const described = await puller.describe(reference, pullResult.image);
      const message = pulledImageMessage({ ...described, nodeArchitecture: hostInfo.architecture });
      await putTagBack?.();
      return this.#setWaiting(name, { reason: imagePulledReason, message }, undefined);
    }
    // An image for another architecture only produces a warning, because the host may emulate that architecture through
    // binfmt_misc.
    const platform = { os: "linux", architecture: pullResult.image.architecture ?? "" };
    const mismatch = platformProblem(container.image ?? "", [platform], hostInfo.architecture);
    if (mismatch !== undefined)
      recordEvent("Warning", "ImagePlatformMismatch", `This container needs emulation: ${mismatch}`);
    const volumeStorage = new Map(storage);
    for (const volume of imageVolumesOf(pod, container)) {
      const pathOrWaiting = await this.#setUpImageVolume(pod, volume, recordEvent);
      if (typeof pathOrWaiting !== "string")
        return this.#setWaiting(name, pathOrWaiting.waiting, pathOrWaiting.retryMs);
      volumeStorage.set(volume.name, { path: pathOrWaiting, readOnly: true });
    }
    const devices = await context.devices.prepare(pod, container);
    const accounts = await this.#readAccounts(pullResult.image.id, name);
    const runtimeHandler = await runtimeHandlerOf(this.#podContext, pod);
    if (runtimeHandler !== undefined) {
      await sandboxReady;
      await ensurePodAddress(this.#podContext, pod);
    }
    const handlers = container.volumeMounts?.some(wantsRecursiveReadOnly) ? (await runtime.version()).handlers : [];
    const supportsRecursiveReadOnly =
      handlers.find((one) => one.name === (runtimeHandler ?? ""))?.recursiveReadOnly ?? false;
    // The container must start with current ConfigMaps and Secrets, even after a restart, an init container or a slow
    // pull. These objects are therefore reloaded below, unless they were just read.
    const areSourcesFresh = readAtMs >= startedMs && clock.monotonicMs() - readAtMs < configSourcesMaxAgeMs;
    // Before reloading, check whether a volume has been put on hold in the meantime. A hold is an annotation that
    // blocks pods from starting on a volume while its data is being replaced or moved.
    if (!areSourcesFresh) await this.#directory.checkHolds(pod);
    const sources = areSourcesFresh ? preparedSources : await this.#directory.reload(pod, podIp);
    const env = environmentOf(container, sources, await readFileKeyValues(context.files, container, volumeStorage));
    const mounts = await this.#directory.prepareMounts(
      pod,
      container,
      attempt,
      volumeStorage,
      env,
      supportsRecursiveReadOnly,
    );
    const composeSettings = containerSettings(pod, container);
    const baseConfig = containerConfig({
      pod,
      container,
      attempt,
      env,
      mounts,
      devices: volumeDevices(container, volumeStorage),
      nodeMemoryBytes: hostInfo.memoryBytes,
      seccompProfileRoot,
      seccompDefault: settings.seccompDefault,
      imageUser: composeSettings?.user ?? pullResult.image.user,
      // Omit the digest for Docker Compose services, so that the status reports Docker's image ID as `imageID`.
      imageDigest: composeSettings ? undefined : await puller.digestOf(container.image ?? "", pullResult.image),
      overrides: composeSettings,
      accounts,
      runtimeHandler,
      hasAppArmor: hostInfo.hasAppArmor,
      pidNamespaceOf: this.#targetContainerId(start),
    });
    const { seLinuxLabel } = baseConfig.security;
    if (requestsConfinement(seLinuxLabel)) {
      const { hasSeLinux } = await runtime.version();
      const warning = seLinuxWarning(seLinuxLabel, pod.spec.securityContext?.seLinuxChangePolicy, hasSeLinux);
      if (warning !== undefined) recordEvent("Warning", "SELinuxNotApplied", warning);
    }
    // `fill` lists the mount paths at which an empty volume is populated with the image's files.
    const emptyVolumes = new Set<string>();
    for (const { name: volume, mountPath } of container.volumeMounts ?? []) {
      const storage = composeSettings?.fill?.includes(mountPath) ? volumeStorage.get(volume) : undefined;
      if (storage?.readOnly === false && (await context.files.list(storage.path)).length === 0)
        emptyVolumes.add(volume);
    }
    const { image } = pullResult;
    const isEmptyVolume = (volume: string) => emptyVolumes.has(volume);
    const config = withComposeSettings(withSmallSegments(baseConfig, image), { pod, container, image, isEmptyVolume });
    if (start.previousExitMs !== undefined) this.#backOff.recordRetry(name, start.previousExitMs, clock.now());
    const id = await this.#podContext.runInStartQueue(async () => {
      // The tag is used while it is right, so that `docker ps` shows it. A restored image has lost its digest.
      const mayDiffer = exact !== undefined || reference.includes("@");
      const hasMoved = mayDiffer && (await runtime.imageStatus(reference))?.id !== pullResult.image.id;
      const imageId = hasMoved ? pullResult.image.id : undefined;
      return runtime.createContainer(sandboxId, { ...withDevices(config, devices), imageId });
    });
    this.#waitingStates.delete(name);
    recordEvent("Normal", "Created", "Container created");
    const directory = dataDirectoryOf(pod, container, pullResult.image, config);
    return { start, id, database: directory ? { directory, config } : undefined };
  }

  /** Sets up an image volume. Returns its path, or the reason why the container must wait for the image. */
  async #setUpImageVolume(pod: Observed<Pod>, { name, image: source }: AnyVolume, recordEvent: ImageEventRecorder) {
    const { context, identity, terminationSignal } = this.#podContext;
    const existingPath = await context.unpackedImages.find(identity.uid, name);
    if (existingPath !== undefined) return existingPath;
    const imageToPull = { name, image: source?.reference, imagePullPolicy: source?.pullPolicy };
    const credentials = (image: string) => readPullCredentials(context.client, pod, image);
    const pullResult = await context.puller.ensure(
      identity.uid,
      imageToPull,
      recordEvent,
      terminationSignal,
      credentials,
    );
    return "image" in pullResult
      ? context.unpackedImages.setUp(identity.uid, name, pullResult.image.id, terminationSignal)
      : pullResult;
  }

  /**
   * Reads the image's /etc/passwd and /etc/group. Returns undefined on failure, because most containers can start
   * without them.
   */
  async #readAccounts(imageId: string, container: string): Promise<ImageAccounts | undefined> {
    try {
      return await this.#podContext.context.runtime.imageAccounts(imageId);
    } catch (error) {
      if (!(error instanceof RuntimeError) || error.code === "Unavailable") throw error;
      this.#podContext.recordEvent("Warning", "FailedToReadImageUsers", describeError(error), container);
      return undefined;
    }
  }

  /** Returns the ID of an ephemeral container's target. The ephemeral container joins the target's PID namespace. */
  #targetContainerId({ ephemeral }: ContainerStart): string | undefined {
    if (!ephemeral?.target) return undefined;
    const [latest] = instancesOf(this.#podContext.observation(), ephemeral.target);
    if (latest?.state !== "running") throw new ConfigError(`unable to find target container ${ephemeral.target}`);
    return latest.id;
  }

  async start(pod: Observed<Pod>, { start, id, database }: PreparedContainer, podIp: string): Promise<void> {
    const { container } = start;
    const { context, identity, terminationSignal } = this.#podContext;
    const { runtime } = context;
    const recordEvent = (type: "Normal" | "Warning", reason: string, message: string) =>
      this.#podContext.recordEvent(type, reason, message, container.name);
    try {
      if (containerSettings(pod, container)?.awaitsAttach) {
        await context.attachGate.wait(identity.uid, container.name, id, terminationSignal);
        if (terminationSignal.aborted) return;
      }
      await ensurePodAddress(this.#podContext, pod);
      if (database) await this.#setup.begin(container, id, database.directory, database.config);
      await this.#podContext.runInStartQueue(() => runtime.startContainer(id));
    } catch (error) {
      // Only log the error. The next sync discards this container, and reports the same error when it tries to create a
      // replacement.
      if (error instanceof ConfigError)
        return this.#podContext.log.debug("container not started", { why: error.message });
      // A failed start counts as an exit: Docker records the reason, and the restart back-off applies.
      if (error instanceof RuntimeError && error.code === "StartFailed") {
        const failureMessage = `failed to start container "${container.name}": Error response from daemon: ${dockerMessage(error)}`;
        recordEvent("Warning", "Failed", `Error: ${failureMessage}`);
        return;
      }
      throw error;
    }
    recordEvent("Normal", "Started", "Container started");
    const hook = container.lifecycle?.postStart;
    if (hook === undefined) return;
    const result = await runHook(this.#podContext, hook, container, id, podIp, hookTimeoutMs);
    if (result.ok) return;
    recordEvent("Warning", "FailedPostStartHook", `PostStartHook failed: ${result.message}`);
    recordEvent("Normal", "Killing", "FailedPostStartHook");
    await runtime.stopContainer(id, Number(pod.spec.terminationGracePeriodSeconds ?? 30));
  }
}

/** Docker's error message without the "Cannot ...:" prefix. */
function dockerMessage(error: RuntimeError): string {
  return error.message.replace(/^Cannot [^:]*: /, "");
}
