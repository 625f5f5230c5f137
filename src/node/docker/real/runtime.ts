/**
 * Implements ContainerRuntime on Docker Engine 20.10 to 29, through dockerode. This file creates, starts, stops and
 * removes containers, and delegates lists, images, processes and storage to the other files in this directory.
 */

import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { Readable } from "node:stream";
import type { Clock } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { containerNameOf, labels, sandboxName } from "../../container/names.ts";
import {
  type ContainerConfig,
  type ContainerResources,
  type ContainerRuntime,
  type ImageAccounts,
  type LayeredImage,
  type LogChunk,
  type ObservedImage,
  type RegistryCredentials,
  RuntimeError,
  type RuntimeEvent,
  type RuntimeExecOptions,
  type RuntimeLogOptions,
  type RuntimeStream,
  type RuntimeVersion,
  type SandboxConfig,
  type WritableLayer,
} from "../../container/runtime.ts";
import { parseMissingCapabilities } from "../capabilities.ts";
import { dockerError, statusOf } from "../errors.ts";
import { imageStoreOf } from "../image_store.ts";
import { containerBody, type HostRestrictions, limitsBody, type SandboxSettings, sandboxBody } from "../requests.ts";
import { CreateResponse, Info } from "../responses.ts";
import { runtimeHandlers } from "../runtime_handlers.ts";
import { sharedShimOf, shimGroup, withShimGroup } from "../shim_groups.ts";
import { DockerConnection, slowRequestTimeoutMs } from "./connection.ts";
import { ContainerList } from "./container_list.ts";
import { watchDockerEvents } from "./events.ts";
import { HiddenContainers, markerDirectory } from "./hidden_containers.ts";
import { listHostDevices } from "./host_devices.ts";
import { DockerImageFiles } from "./image_files.ts";
import { DockerImages } from "./images.ts";
import {
  type AllPodsLimits,
  containerCgroupDir,
  hasCgroupsV2,
  podCgroup,
  removePodCgroup,
  setAllPodsLimits,
  setPodLimits,
  setSwapLimit,
  sharedCgroup,
  squeezeCgroup,
} from "./pod_cgroups.ts";
import { isMountedByAnyProcess } from "./process_mounts.ts";
import { DockerProcesses } from "./processes.ts";
import { DockerStorage } from "./storage.ts";
import { ImageStoreRecord } from "./store_record.ts";
import { workingSetOf } from "./working_set.ts";

export interface DockerOptions {
  /** A URL such as "unix:///var/run/docker.sock" or "tcp://127.0.0.1:2375". */
  readonly dockerHost: string;
  readonly clusterUid: string;
  /**
   * The node's data directory. The runtime keeps state there to detect two problems:
   * - Docker was switched to a different image store.
   * - A container is "hidden": it is still running, but Docker no longer lists it.
   */
  readonly dataDir?: string;
  /**
   * Returns the combined limits for all pods, or undefined if the node reserves no resources. If this option is absent,
   * existing limits are left unchanged.
   */
  readonly getAllPodsLimits?: () => Promise<AllPodsLimits | undefined>;
  readonly clock: Clock;
  readonly log: Log;
}

const putTimeoutMs = 3_600_000;

class DockerRuntime implements ContainerRuntime {
  readonly #options: DockerOptions;
  readonly #connection: DockerConnection;
  readonly #containerList: ContainerList;
  readonly #processes: DockerProcesses;
  readonly #imageFiles: DockerImageFiles;
  readonly #images: DockerImages;
  readonly #storage: DockerStorage;
  readonly #hiddenContainers: HiddenContainers | undefined;
  readonly #imageStoreRecord: ImageStoreRecord | undefined;
  #imageStoreSwitchMessage: string | undefined;
  #cachedHostRestrictions: HostRestrictions | undefined;
  #cachedCgroupDriver: RuntimeVersion["cgroupDriver"] | undefined;
  /**
   * The version of containerd as a Git commit, as Docker last reported it. It is part of the name of each shim group
   * (the containers that share one containerd shim). After a containerd upgrade, new containers therefore get new
   * shims.
   */
  #containerdCommit: string | undefined;
  #applyReservationsResult: Promise<boolean> | undefined;
  readonly #settingsBySandboxId = new Map<string, SandboxSettings>();

  constructor(options: DockerOptions) {
    const { dockerHost, dataDir, clock, log } = options;
    this.#options = options;
    this.#connection = new DockerConnection(dockerHost, clock);
    this.#images = new DockerImages(this.#connection);
    this.#storage = new DockerStorage({
      connection: this.#connection,
      clock,
      log,
      info: () => this.#info(),
      sandboxPid: () => this.#containerList.anySandboxPid(),
    });
    this.#hiddenContainers =
      dataDir === undefined ? undefined : new HiddenContainers(markerDirectory(dataDir), clock, log);
    this.#imageStoreRecord = dataDir === undefined ? undefined : new ImageStoreRecord(dataDir, clock, log);
    const removeContainer = (id: string) => this.removeContainer(id);
    this.#imageFiles = new DockerImageFiles({ ...options, connection: this.#connection, removeContainer });
    this.#containerList = new ContainerList({
      ...options,
      connection: this.#connection,
      hiddenContainers: this.#hiddenContainers,
      imageFiles: this.#imageFiles,
    });
    this.#processes = new DockerProcesses({
      connection: this.#connection,
      clock,
      isLocal: dockerHost.startsWith("unix:"),
      inspect: (containerId) => this.#containerList.inspect(containerId),
    });
  }

  async version(signal?: AbortSignal): Promise<RuntimeVersion> {
    const info = await this.#info(signal);
    this.#cachedCgroupDriver = info.CgroupDriver === "systemd" ? "systemd" : "cgroupfs";
    // Apply --system-reserved and --kube-reserved now, so that they also limit pods that are already running. A failure
    // is only logged here, because `createPodSandbox` tries again and reports the error for each new pod.
    await this.#applyReservations().catch((error: unknown) => this.#options.log.warn(describeError(error)));
    return {
      name: "docker",
      version: info.ServerVersion.replace(/\+.*$/, ""),
      operatingSystem: info.OperatingSystem,
      kernelVersion: info.KernelVersion,
      liveRestore: info.LiveRestoreEnabled,
      ...(info.DockerRootDir === "" ? {} : { dataDir: info.DockerRootDir }),
      ...(this.#imageStoreSwitchMessage === undefined ? {} : { imageStoreWarning: this.#imageStoreSwitchMessage }),
      cgroupDriver: this.#cachedCgroupDriver,
      handlers: runtimeHandlers(info),
      hasSeLinux: info.SecurityOptions?.includes("name=selinux") === true,
    };
  }

  async ping(): Promise<void> {
    await this.#connection.request("GET", "/_ping").catch((error: unknown) => {
      throw dockerError(`reach the Docker Engine at ${this.#options.dockerHost}`, error);
    });
  }

  async #info(signal?: AbortSignal): Promise<ReturnType<typeof Info.parse>> {
    try {
      const info = Info.parse(await this.#connection.request("GET", "/info", signal ? { signal } : {}));
      this.#containerdCommit = info.ContainerdCommit?.ID ?? "";
      this.#imageStoreSwitchMessage = await this.#imageStoreRecord?.observe(imageStoreOf(info.DriverStatus));
      return info;
    } catch (error) {
      throw dockerError(`reach the Docker Engine at ${this.#options.dockerHost}`, error);
    }
  }

  async createPodSandbox(config: SandboxConfig): Promise<string> {
    const name = containerNameOf(sandboxName, config.pod, config.attempt);
    const driver = await this.#cgroupDriver();
    const cgroupParent =
      (await this.#applyReservations()) || config.limits ? podCgroup(driver, config.pod.uid) : undefined;
    const sharedShim = sharedShimOf(config);
    const labelledConfig = {
      ...config,
      labels: { ...config.labels, ...(sharedShim && { [labels.sharedShim]: sharedShim }) },
    };
    const baseBody = sandboxBody(
      labelledConfig,
      this.#options.clusterUid,
      await this.#hostRestrictions(),
      cgroupParent,
    );
    const body = withShimGroup(baseBody, await this.#shimGroup(sharedShim ?? config.pod.uid));
    const create = () => this.#create(name, body, { [labels.podAddress]: config.podAddress });
    let id: string;
    try {
      id = await create();
    } catch (error) {
      if (!(error instanceof RuntimeError) || error.code !== "ImageNotFound") throw error;
      await this.#images.loadPauseImage();
      id = await create();
    }
    this.#settingsBySandboxId.set(id, {
      hostPid: config.hostPid,
      hostIpc: config.hostIpc,
      shareProcessNamespace: config.shareProcessNamespace,
      sharedShim,
      ...(cgroupParent === undefined ? {} : { cgroupParent }),
    });
    return id;
  }

  async #shimGroup(shim: string): Promise<string> {
    if (this.#containerdCommit === undefined) await this.#info();
    return shimGroup(this.#options.clusterUid, this.#containerdCommit ?? "", shim);
  }

  /**
   * Applies the node's resource reservations to the pods' parent cgroup, once. Returns true if the node reserves any
   * resources.
   */
  #applyReservations(): Promise<boolean> {
    const apply = async () => {
      const { getAllPodsLimits } = this.#options;
      if (getAllPodsLimits === undefined) return false;
      const limits = await getAllPodsLimits();
      await setAllPodsLimits(await this.#cgroupDriver(), limits).catch((error: unknown) => {
        if (limits !== undefined) throw error;
        this.#options.log.warn("cannot remove the limits of an earlier reservation", { error: describeError(error) });
      });
      return limits !== undefined;
    };
    this.#applyReservationsResult ??= apply().catch((cause: unknown) => {
      this.#applyReservationsResult = undefined;
      throw new Error("Cannot apply --system-reserved and --kube-reserved to the pods' cgroup", { cause });
    });
    return this.#applyReservationsResult;
  }

  async #cgroupDriver(): Promise<RuntimeVersion["cgroupDriver"]> {
    this.#cachedCgroupDriver ??= (await this.version()).cgroupDriver;
    return this.#cachedCgroupDriver;
  }

  async #hostRestrictionsFor({ security }: ContainerConfig): Promise<HostRestrictions> {
    const restrictions = await this.#hostRestrictions();
    // Docker's privileged mode fails if the host lacks a capability. On such a host, Wherry emulates that mode, which
    // includes passing each host device to the container explicitly.
    const canOmitHostDevices = !security.privileged || restrictions.missingCapabilities.length === 0;
    const { detectsMissingCapabilities } = this.#connection;
    return canOmitHostDevices
      ? restrictions
      : { ...restrictions, detectsMissingCapabilities, devices: await listHostDevices() };
  }

  /**
   * Detects the host's restrictions. Docker runs as root on this host, so it is assumed to have the same restrictions
   * as this process.
   */
  async #hostRestrictions(): Promise<HostRestrictions> {
    if (this.#cachedHostRestrictions) return this.#cachedHostRestrictions;
    let lowestOomScore = -1000;
    let missingCapabilities: readonly string[] = [];
    try {
      missingCapabilities = parseMissingCapabilities(await readFile("/proc/self/status", "utf8"));
      if (missingCapabilities.includes("SYS_RESOURCE"))
        lowestOomScore = Number((await readFile("/proc/self/oom_score_adj", "utf8")).trim());
    } catch (error) {
      this.#options.log.debug("cannot read this process's capabilities", { error: describeError(error) });
    }
    const hasIpv6 = existsSync("/proc/sys/net/ipv6/conf/all/disable_ipv6");
    const hasCgroupsV2 = (await this.#info()).CgroupVersion === "2";
    this.#cachedHostRestrictions = { lowestOomScore, missingCapabilities, hasIpv6, hasCgroupsV2 };
    return this.#cachedHostRestrictions;
  }

  /**
   * Creates a container. If this cluster already has a container with that name and with `expectedLabels`, that
   * container is reused. If its labels differ, it is left over from a failed attempt and is replaced.
   */
  async #create(
    name: string,
    body: Record<string, unknown>,
    expectedLabels: Readonly<Record<string, string | undefined>>,
  ): Promise<string> {
    const create = async () => {
      const call = { query: { name }, body, timeoutMs: slowRequestTimeoutMs };
      const { Id: id } = CreateResponse.parse(await this.#connection.request("POST", "/containers/create", call));
      this.#containerList.recordCreated(id);
      return id;
    };
    try {
      return await create();
    } catch (error) {
      if (statusOf(error) !== 409) throw dockerError(`create the container ${name}`, error);
      const existing = await this.#containerList.inspect(name);
      const existingLabels = existing?.Config.Labels ?? {};
      if (existing === undefined || existingLabels[labels.cluster] !== this.#options.clusterUid)
        throw dockerError(
          `create the container ${name}, whose name is in use by a container that this cluster does not manage`,
          error,
        );
      if (Object.entries(expectedLabels).every(([label, value]) => existingLabels[label] === value)) return existing.Id;
      await this.removeContainer(existing.Id);
      return await create().catch((retryError: unknown) => {
        throw dockerError(`create the container ${name} in place of an older one`, retryError);
      });
    }
  }

  async startPodSandbox(sandboxId: string): Promise<{ readonly pid: number }> {
    await this.startContainer(sandboxId);
    const inspected = await this.#containerList.inspect(sandboxId);
    const pid = inspected?.State.Pid ?? 0;
    if (pid === 0)
      throw new RuntimeError(
        "StartFailed",
        `Cannot start the sandbox ${sandboxId}: it exited immediately (${inspected?.State.Error || "no reason given"})`,
      );
    if (inspected?.State.Status === "running") this.#containerList.recordRunning(sandboxId, inspected);
    const limits = inspected?.Config.Labels[labels.podLimits];
    const cgroupParent = inspected?.HostConfig.CgroupParent ?? "";
    // Call `setPodLimits` even for a pod without limits, because it also checks that Wherry can see the host's cgroups,
    // and throws otherwise. Without that access, --system-reserved and --kube-reserved would not be enforced.
    if (cgroupParent !== "") await setPodLimits(pid, cgroupParent, JSON.parse(limits ?? "{}"));
    return { pid };
  }

  async stopPodSandbox(sandboxId: string): Promise<void> {
    const podContainers = await this.#containerList.summaries([`${labels.sandbox}=${sandboxId}`]);
    const running = podContainers.filter((member) => member.State === "running").map((member) => member.Id);
    await Promise.all(running.map((id) => this.#kill(id)));
    await this.#kill(sandboxId);
  }

  async #kill(id: string): Promise<void> {
    try {
      await this.#connection.request("POST", `/containers/${id}/kill`, { query: { signal: "SIGKILL" } });
      // The container's namespaces are gone only after `wait` returns.
      await this.#connection.request("POST", `/containers/${id}/wait`, {
        query: { condition: "not-running" },
        timeoutMs: slowRequestTimeoutMs,
      });
    } catch (error) {
      const status = statusOf(error);
      // 404 means that the container does not exist, and 409 that it is not running.
      if (status === 404) await this.#hiddenContainers?.terminate([id]);
      else if (status !== 409) throw dockerError(`kill the container ${id}`, error);
    }
  }

  async removePodSandbox(sandboxId: string): Promise<void> {
    const cgroupParent = (await this.#sandboxSettingsOf(sandboxId).catch(() => undefined))?.cgroupParent;
    const podUid = cgroupParent && (await this.#containerList.inspect(sandboxId))?.Config.Labels[labels.podUid];
    this.#settingsBySandboxId.delete(sandboxId);
    await this.removeContainer(sandboxId);
    if (!cgroupParent || !podUid) return;
    // Keep the cgroup if a newer sandbox of the same pod is using it.
    const others = await this.#containerList.summaries([`${labels.podUid}=${podUid}`]);
    if (others.every(({ State: state }) => state === "exited" || state === "created"))
      await removePodCgroup(cgroupParent);
  }

  async #sandboxSettingsOf(sandboxId: string): Promise<SandboxSettings> {
    const cached = this.#settingsBySandboxId.get(sandboxId);
    if (cached) return cached;
    const inspected = await this.#containerList.inspect(sandboxId);
    if (!inspected) throw new RuntimeError("NotFound", `Cannot find the sandbox ${sandboxId}: it was removed`);
    const found: SandboxSettings = {
      hostPid: inspected.HostConfig.PidMode === "host",
      hostIpc: inspected.HostConfig.IpcMode === "host",
      shareProcessNamespace: inspected.Config.Labels[labels.shareProcesses] === "true",
      sharedShim: inspected.Config.Labels[labels.sharedShim],
      ...(inspected.HostConfig.CgroupParent === "" ? {} : { cgroupParent: inspected.HostConfig.CgroupParent }),
    };
    this.#settingsBySandboxId.set(sandboxId, found);
    return found;
  }

  async createContainer(sandboxId: string, config: ContainerConfig): Promise<string> {
    await this.#requireCdi(config.cdiDevices ?? []);
    const sandboxSettings = await this.#sandboxSettingsOf(sandboxId);
    for (const mount of config.mounts)
      if (mount.fillFromImage) await this.#imageFiles.copyIntoVolume(config.imageId ?? config.image, mount);
    const profile = config.security.seccompProfile;
    const seccomp =
      profile === "default"
        ? undefined
        : profile === "unconfined"
          ? profile
          : await this.#seccompFile(profile.localhost);
    const cgroupParent = sandboxSettings.cgroupParent ?? sharedCgroup(sandboxId);
    const body = containerBody(
      sandboxId,
      { ...sandboxSettings, ...(cgroupParent === undefined ? {} : { cgroupParent }) },
      config,
      this.#options.clusterUid,
      await this.#hostRestrictionsFor(config),
      seccomp,
    );
    const name = containerNameOf(config.name, config.pod, config.attempt);
    const group = await this.#shimGroup(sandboxSettings.sharedShim ?? config.pod.uid);
    return this.#create(name, withShimGroup(body, group), { [labels.sandbox]: sandboxId });
  }

  async #requireCdi(devices: readonly string[]): Promise<void> {
    if (devices.length === 0) return;
    const { CDISpecDirs: directories, ServerVersion: version } = await this.#info();
    if (directories?.length) return;
    throw new RuntimeError(
      "InvalidArgument",
      `Cannot create the container: its device plugin requires the CDI devices ${devices.join(", ")}, but CDI is not ` +
        `enabled in this node's Docker ${version}. Use Docker 28.2 or later, or Docker 26.1 with ` +
        '"features": {"cdi": true} in /etc/docker/daemon.json',
    );
  }

  async #seccompFile(path: string): Promise<string> {
    try {
      return await readFile(path, "utf8");
    } catch (error) {
      throw new RuntimeError(
        "InvalidArgument",
        `Cannot read the seccomp profile ${path}: ${describeError(error)}`,
        error,
      );
    }
  }

  async putFiles(containerId: string, archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    const file = Readable.from(archive, { objectMode: false });
    const readFailure = new Promise<never>((_, reject) => file.once("error", reject));
    // After a failed read, Docker would keep waiting for more data.
    const ended = new AbortController();
    const options = { file, query: { path: "/" }, timeoutMs: putTimeoutMs };
    const put = this.#connection
      .request("PUT", `/containers/${containerId}/archive`, {
        ...options,
        signal: AbortSignal.any([signal, ended.signal]),
      })
      .catch((error: unknown) => Promise.reject(dockerError(`copy files into the container ${containerId}`, error)));
    try {
      await Promise.race([put, readFailure]);
    } finally {
      ended.abort();
      file.destroy();
    }
  }

  async startContainer(containerId: string): Promise<void> {
    this.#containerList.recordStartRequested(containerId);
    this.#hiddenContainers?.track(containerId);
    try {
      await this.#connection.request("POST", `/containers/${containerId}/start`, { timeoutMs: slowRequestTimeoutMs });
    } catch (error) {
      // The start may have failed because containerd was upgraded and cannot use the old shims. Clear the cached
      // containerd commit, so that the next container gets a new shim group.
      if (statusOf(error) !== undefined) this.#containerdCommit = undefined;
      if (statusOf(error) === 404 && /no such container/i.test(describeError(error)))
        throw dockerError(`start the container ${containerId}`, error);
      throw dockerError(`start the container ${containerId}`, error, "start");
    } finally {
      this.#containerList.recordStartSettled(containerId);
    }
  }

  async stopContainer(containerId: string, graceSeconds: number): Promise<void> {
    try {
      await this.#connection.request("POST", `/containers/${containerId}/stop`, {
        query: { t: graceSeconds },
        timeoutMs: graceSeconds * 1000 + slowRequestTimeoutMs,
      });
    } catch (error) {
      if (statusOf(error) !== 404) throw dockerError(`stop the container ${containerId}`, error);
      await this.#hiddenContainers?.terminate([containerId]);
    }
  }

  async removeContainer(containerId: string): Promise<void> {
    this.#containerList.recordRemovalRequested(containerId);
    try {
      await this.#connection.request("DELETE", `/containers/${containerId}`, {
        query: { force: true, v: true },
        timeoutMs: slowRequestTimeoutMs,
      });
      this.#hiddenContainers?.forget(containerId);
    } catch (error) {
      const status = statusOf(error);
      // 409 means that the removal is already in progress.
      if (status === 404) await this.#hiddenContainers?.terminate([containerId]);
      else if (status !== 409) throw dockerError(`remove the container ${containerId}`, error);
    }
    this.#containerList.recordRemoved(containerId);
  }

  async updateContainer(containerId: string, resources: ContainerResources): Promise<void> {
    const action = `update the resources of the container ${containerId}`;
    const limit = resources.memoryLimitBytes;
    try {
      // Reject a limit that is below the current usage. With cgroups v2, the kernel would accept that limit and
      // OOM-kill the container.
      const usedBytes = limit === undefined ? 0 : await this.#memoryInUse(containerId);
      if (limit !== undefined && usedBytes > limit)
        throw new RuntimeError(
          "InvalidArgument",
          // Kubernetes' e2e tests match the text from "memory limit" onwards.
          `Cannot ${action}: attempting to set memory limit (${limit}) below current usage (${usedBytes})`,
        );
      const body = limitsBody(resources, await this.#hostRestrictions());
      await this.#connection.request("POST", `/containers/${containerId}/update`, { body });
    } catch (error) {
      throw dockerError(action, error);
    }
  }

  async setMemoryCeiling(containerId: string, bytes: number): Promise<void> {
    if (!hasCgroupsV2()) return this.updateContainer(containerId, { memoryLimitBytes: bytes, oomScoreAdjust: 0 });
    // Docker limits swap only together with memory, and programs size themselves by a memory limit.
    const inspected = await this.#containerList.inspect(containerId);
    // A change through systemd would take away the GPUs that NVIDIA's hook has allowed without it.
    const tellsSystemd = (await this.#cgroupDriver()) === "systemd" && !inspected?.HostConfig.DeviceRequests?.length;
    await setSwapLimit(containerId, inspected?.State.Pid ?? 0, bytes, tellsSystemd).catch((error: unknown) => {
      throw dockerError(`limit the swap of the container ${containerId}`, error);
    });
  }

  async enforceMemoryCeiling(containerId: string): Promise<void> {
    const pid = (await this.#containerList.inspect(containerId))?.State.Pid;
    if (pid) await squeezeCgroup(await containerCgroupDir(containerId, pid));
  }

  /**
   * Returns the container's working set from its cgroup, or 0 if it cannot be read. `docker stats` cannot be used,
   * because it reports nothing if Wherry, rather than Docker, set up the container's network.
   */
  async #memoryInUse(containerId: string): Promise<number> {
    const pid = (await this.#containerList.inspect(containerId))?.State.Pid ?? 0;
    if (pid === 0 || !this.#options.dockerHost.startsWith("unix:")) return 0;
    return workingSetOf(pid).catch((error: unknown) => {
      this.#options.log.debug("cannot read a container's memory usage", { error: describeError(error) });
      return 0;
    });
  }

  list(podUids?: readonly string[]): ReturnType<ContainerRuntime["list"]> {
    return this.#containerList.list(podUids);
  }

  events(signal: AbortSignal): AsyncIterable<RuntimeEvent> {
    const onConnected = () => this.#storage.invalidate();
    return watchDockerEvents({ ...this.#options, connection: this.#connection, onConnected }, signal);
  }

  async isProcessRunning(pid: number): Promise<boolean> {
    return existsSync(`/proc/${pid}`);
  }

  isMountedByContainer(path: string): Promise<boolean> {
    return isMountedByAnyProcess(path);
  }

  imageDirectory(): Promise<string | undefined> {
    return this.#storage.imageDirectory();
  }

  writableLayer(containerId: string): Promise<WritableLayer> {
    return this.#storage.writableLayer(containerId);
  }

  imageStatus(image: string): Promise<ObservedImage | undefined> {
    return this.#images.status(image);
  }

  imageSources(imageId: string): Promise<readonly string[] | undefined> {
    return this.#images.sources(imageId);
  }

  imageAccounts(imageId: string): Promise<ImageAccounts> {
    return this.#imageFiles.readAccounts(imageId);
  }

  unpackImage(imageId: string, directory: string, signal: AbortSignal): Promise<void> {
    return this.#imageFiles.unpack(imageId, directory, signal);
  }

  pullImage(image: string, signal?: AbortSignal, credentials?: RegistryCredentials): Promise<void> {
    return this.#images.pull(image, signal, credentials).catch((error: unknown) => {
      if (this.#imageStoreSwitchMessage === undefined || !(error instanceof RuntimeError)) throw error;
      throw new RuntimeError(error.code, `${error.message}. ${this.#imageStoreSwitchMessage}`);
    });
  }

  saveImage(tag: string, signal: AbortSignal, skippedLayerCount?: number): Promise<AsyncIterable<Uint8Array>> {
    return this.#images.save(tag, signal, skippedLayerCount);
  }

  loadMissingLayers(image: LayeredImage, signal: AbortSignal): Promise<void> {
    return this.#images.loadMissingLayers(image, signal);
  }

  loadImage(archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    return this.#images.load(archive, signal);
  }

  tagImage(imageId: string, tag: string): Promise<void> {
    return this.#images.tag(imageId, tag);
  }

  listImages(): Promise<readonly ObservedImage[]> {
    return this.#images.list();
  }

  removeImage(reference: string): Promise<boolean> {
    return this.#images.remove(reference);
  }

  logs(containerId: string, options: RuntimeLogOptions, signal: AbortSignal): Promise<AsyncIterable<LogChunk>> {
    return this.#processes.logs(containerId, options, signal);
  }

  exec(containerId: string, options: RuntimeExecOptions): Promise<RuntimeStream> {
    return this.#processes.exec(containerId, options);
  }

  killMarkedExecs(isSelected: (mark: string) => boolean): Promise<number> {
    return this.#processes.killMarkedExecs(isSelected);
  }

  attach(containerId: string, options: { readonly stdin: boolean; readonly tty: boolean }): Promise<RuntimeStream> {
    return this.#processes.attach(containerId, options);
  }
}

export function createDockerRuntime(options: DockerOptions): ContainerRuntime {
  return new DockerRuntime(options);
}
