/**
 * Runs the builder, a temporary container with its own Docker daemon, on the host's Docker. The host's binaries are
 * mounted into the container.
 */

import { createHash } from "node:crypto";
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { z } from "zod";
import { type Clock, sleep } from "../../../../env/clock.ts";
import { findBuildx, findProgram } from "../../../../env/real/host/find_program.ts";
import { upstreamNameservers } from "../../../../env/real/net/dns_servers.ts";
import { reachesOnlyIpv6, readIpv6Table, stableIpv6Addresses } from "../../../../env/real/net/ipv6_addresses.ts";
import { contentDigestOf } from "../../../../lib/images/inspection.ts";
import type { RuntimeStream } from "../../../../node/container/runtime.ts";
import { dockerError, statusOf } from "../../../../node/docker/errors.ts";
import { pauseImage } from "../../../../node/docker/pause_image.ts";
import { DockerConnection, slowRequestTimeoutMs } from "../../../../node/docker/real/connection.ts";
import { DockerImages } from "../../../../node/docker/real/images.ts";
import { builderCgroup } from "../../../../node/docker/real/pod_cgroups.ts";
import { DockerProcesses } from "../../../../node/docker/real/processes.ts";
import { CreateResponse, InspectedContainer, InspectedImage } from "../../../../node/docker/responses.ts";
import { jsonLines } from "../../../../node/docker/streams.ts";
import { readClosedToIpv6 } from "../../../../node/network/real/host_ipv6.ts";
import { connectBuilder, isPodIpv6On } from "../../../../node/network/real/pod_ipv6.ts";
import type { RegistryLogin } from "../../operations.ts";
import type { BuildSpec } from "../../protocol.ts";
import type { Builder, BuilderHost, BuilderSettings, BuildResult } from "../builder.ts";
import {
  buildCommand,
  containerdCacheMarker,
  contextsRoot,
  daemonIpv6Flags,
  daemonSocket,
  dockerConfigDirectory,
  firewallRules,
  inputsArchive,
  inputsRoot,
  resultTag,
  startupScript,
  unpackCommand,
} from "../builder_commands.ts";
import { factsOfConfig } from "../image_config.ts";
import { cachedImageArchive, readCachedConfig } from "./cached_image.ts";

export interface DockerBuilderOptions {
  readonly dockerHost: string;
  readonly dataDir: string;
  readonly clock: Clock;
}

/** The host's programs, libraries and trusted CAs. Each path that exists is mounted read-only. */
const hostPaths = [
  ...["/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc/alternatives", "/etc/ld.so.cache", "/etc/protocols"],
  ...["/etc/ssl/certs", "/etc/pki/tls/certs", "/etc/pki/ca-trust", "/etc/ca-certificates"],
];
const requiredPrograms = ["dockerd", "containerd", "runc", "nft", "tar", "ionice"];
const maxProcesses = 4096;
const daemonPollMs = 50;
/**
 * The timeout for exporting the built image. It is long because the builder's daemon runs at the lowest CPU and I/O
 * priority, and copies the entire image before it responds.
 */
const exportTimeoutMs = 3_600_000;
const maxErrorLength = 2000;

const DaemonInfo = z.object({
  CgroupDriver: z.string().optional(),
  RegistryConfig: z
    .object({
      Mirrors: z.array(z.string()).nullish(),
      IndexConfigs: z.record(z.string(), z.object({ Secure: z.boolean() })).nullish(),
    })
    .nullish(),
});

const DockerNetworks = z.array(
  z.object({
    Driver: z.string(),
    IPAM: z.object({ Config: z.array(z.object({ Subnet: z.string().optional() })).nullish() }).nullish(),
  }),
);

export function dockerBuilderHost(options: DockerBuilderOptions): BuilderHost {
  return {
    async whyCannotBuild() {
      if (!options.dockerHost.startsWith("unix:")) return "its Docker runs on another host";
      if (findBuildx() === undefined)
        return "Docker's buildx plugin is not installed. Install the package docker-buildx, or docker-buildx-plugin if Docker came from docker.com";
      const missing = requiredPrograms.filter((program) => findProgram(program) === undefined);
      return missing.length === 0 ? undefined : `Wherry cannot find ${missing.join(", ")} on its PATH`;
    },
    start: (settings) => new DockerBuilder(options).start(settings),
  };
}

class DockerBuilder implements Builder {
  readonly #clock: Clock;
  readonly #hostDaemon: DockerConnection;
  readonly #processes: DockerProcesses;
  /**
   * The container's name, which is the same for every build on this node. Docker rejects duplicate names, so two
   * builders can never use the build cache at the same time.
   */
  readonly #name: string;
  readonly #removalController = new AbortController();
  readonly #startedAtMs: number;
  #id = "";
  #pid = 0;
  #cacheDirectory = "";
  #attachStream: RuntimeStream | undefined;
  #builderConnection: DockerConnection | undefined;
  #hasExited = false;
  /** The end of the output of the startup script and the daemon. */
  #outputTail = "";

  constructor({ dockerHost, dataDir, clock }: DockerBuilderOptions) {
    this.#clock = clock;
    this.#hostDaemon = new DockerConnection(dockerHost, clock);
    const inspect = (id: string) => this.#inspect(id);
    this.#processes = new DockerProcesses({ connection: this.#hostDaemon, clock, isLocal: true, inspect });
    this.#name = `wherry-builder-${createHash("sha256").update(dataDir).digest("hex").slice(0, 8)}`;
    this.#startedAtMs = clock.now();
  }

  async start(requestedSettings: BuilderSettings): Promise<Builder> {
    this.#cacheDirectory = requestedSettings.cacheDirectory;
    try {
      const images = new DockerImages(this.#hostDaemon);
      const [hostAddresses, pause, info] = await Promise.all([
        this.#hostAddresses(),
        images.status(pauseImage),
        this.#hostDaemon.request("GET", "/info").then(DaemonInfo.parse),
      ]);
      const deniedAddresses = [...requestedSettings.deniedAddresses, ...hostAddresses];
      // Egress rules are enforced only for IPv4.
      const hasIpv6 = !requestedSettings.egress && isPodIpv6On() && !(await readClosedToIpv6()).includes("pods");
      const nodeAddresses = hasIpv6 ? requestedSettings.deniedIpv6Addresses : undefined;
      const deniedIpv6Addresses = nodeAddresses && [...nodeAddresses, ...stableIpv6Addresses(readIpv6Table())];
      const settings = { ...requestedSettings, deniedAddresses, deniedIpv6Addresses };
      if (pause === undefined) await images.loadPauseImage();
      await this.#createAndStart(createContainerRequest(settings, info, { BlkioWeight: 10 })).catch(
        (error: unknown) => {
          // If the kernel does not support I/O weights, retry without one. Docker does not always detect the missing
          // support itself.
          if (!/\b(io|blkio)(\.bfq)?\.weight/.test(String(error))) throw error;
          return this.#createAndStart(createContainerRequest(settings, info, {}));
        },
      );
      this.#pid = (await this.#inspect(this.#id))?.State.Pid ?? 0;
      if (deniedIpv6Addresses !== undefined && this.#pid !== 0)
        await connectBuilder(this.#pid).catch((error: unknown) => {
          // If the builder has exited, `ready` reports why.
          if (existsSync(`/proc/${this.#pid}/ns/net`)) throw error;
        });
      return this;
    } catch (error) {
      await this.remove().catch(() => undefined);
      throw dockerError("start the builder", error);
    }
  }

  /** Returns the host's addresses on all interfaces, and the subnets of the host's Docker bridge networks. */
  async #hostAddresses(): Promise<string[]> {
    const localRoutes = readFileSync("/proc/net/fib_trie", "utf8").matchAll(/\|-- ([\d.]+)\n\s+\/32 host LOCAL/g);
    const subnets = DockerNetworks.parse(await this.#hostDaemon.request("GET", "/networks"))
      .filter(({ Driver }) => Driver === "bridge")
      .flatMap(({ IPAM }) => IPAM?.Config?.flatMap(({ Subnet }) => (Subnet?.includes(".") ? Subnet : [])) ?? []);
    return [...new Set([...localRoutes].map(([, address = ""]) => address)), ...subnets];
  }

  async #createAndStart(body: unknown): Promise<void> {
    this.#attachStream?.close();
    await this.#removeContainer(this.#name);
    const request = { query: { name: this.#name }, body, timeoutMs: slowRequestTimeoutMs };
    this.#id = CreateResponse.parse(await this.#hostDaemon.request("POST", "/containers/create", request)).Id;
    const attachment = await this.#processes.attach(this.#id, { stdin: true, tty: false });
    this.#attachStream = attachment;
    await this.#hostDaemon.request("POST", `/containers/${this.#id}/start`, { timeoutMs: slowRequestTimeoutMs });
    void this.#readOutput(attachment);
  }

  async #readOutput({ output }: RuntimeStream): Promise<void> {
    try {
      for await (const { bytes } of output)
        this.#outputTail = (this.#outputTail + Buffer.from(bytes).toString()).slice(-maxErrorLength);
    } catch {
      // Treat a lost connection as an exit: it closes the builder's standard input, which makes the builder exit.
    }
    this.#hasExited = true;
  }

  async unpack(archive: AsyncIterable<Uint8Array>): Promise<void> {
    let errors = "";
    const hasSucceeded = await this.#run(unpackCommand(contextsRoot), archive, (bytes) => {
      errors = (errors + Buffer.from(bytes).toString()).slice(-maxErrorLength);
    });
    if (!hasSucceeded) throw new Error(`cannot unpack the context: ${errors.trim() || this.#outputTail}`);
  }

  /** Runs a command in the builder, and returns whether it succeeded. */
  async #run(
    command: readonly string[],
    input: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    onOutput: (bytes: Uint8Array) => void,
  ): Promise<boolean> {
    const child = await this.#processes.exec(this.#id, { command, stdin: true, tty: false });
    const read = async () => {
      for await (const { bytes } of child.output) onOutput(bytes);
    };
    const write = async () => {
      for await (const chunk of input) if (chunk.length > 0) await child.writeStdin(chunk);
      child.endStdin();
    };
    try {
      const reading = read();
      await Promise.race([reading, write().then(() => reading)]);
      return (await child.exitCode) === 0;
    } finally {
      child.close();
    }
  }

  /**
   * The connection to the Docker daemon inside the builder. It opens the daemon's socket through /proc/PID/root, so the
   * socket does not have to be in a directory that is shared with the host.
   */
  get #builderDaemon(): DockerConnection {
    this.#builderConnection ??= new DockerConnection(`unix:///proc/${this.#pid}/root${daemonSocket}`, this.#clock);
    return this.#builderConnection;
  }

  async ready(): Promise<void> {
    const responds = () => this.#builderDaemon.request("GET", "/_ping").then(Boolean, () => false);
    while (!this.#hasExited && !this.#removalController.signal.aborted) {
      if (await responds()) return;
      await sleep(this.#clock, daemonPollMs);
    }
    throw new Error(`the builder exited during its start: ${this.#outputTail.trim()}`);
  }

  async imageDigest(image: string): Promise<string | undefined> {
    return (await new DockerImages(this.#builderDaemon).status(image))?.content;
  }

  async imageTags(): Promise<string[]> {
    return (await new DockerImages(this.#builderDaemon).list()).flatMap(({ tags }) => tags);
  }

  async removeImage(tag: string): Promise<void> {
    await new DockerImages(this.#builderDaemon).remove(tag);
  }

  loadImage(archive: AsyncIterable<Uint8Array>): Promise<void> {
    return new DockerImages(this.#builderDaemon).load(archive, this.#removalController.signal);
  }

  async build(
    spec: BuildSpec,
    logins: readonly RegistryLogin[],
    onOutput: (bytes: Uint8Array) => void,
  ): Promise<BuildResult | undefined> {
    const command = [...unpackCommand(inputsRoot), ...buildCommand(spec)];
    if (!(await this.#run(command, inputsArchive(spec, logins), onOutput))) return undefined;
    const image = InspectedImage.parse(await this.#builderDaemon.request("GET", `/images/${resultTag}/json`));
    const config = await readCachedConfig(this.#cacheDirectory, image.Id);
    return {
      digest: contentDigestOf(image) ?? image.Id,
      layers: image.RootFS?.Layers ?? [],
      upperLayers: config && cachedImageArchive.bind(undefined, this.#cacheDirectory, config),
      hasOutdatedCache: existsSync(`${this.#cacheDirectory}/${containerdCacheMarker}`),
      architecture: image.Architecture ?? "",
      sizeBytes: image.Size,
      ...factsOfConfig(image.Config),
    };
  }

  exportBuiltImage(): Promise<AsyncIterable<Uint8Array>> {
    const limits = { signal: this.#removalController.signal, timeoutMs: exportTimeoutMs };
    return this.#builderDaemon.stream("GET", `/images/${resultTag}/get`, limits);
  }

  async prune(keepBytes: number, usedSinceMs: number | undefined): Promise<void> {
    await this.removeImage(resultTag);
    const prune = (path: string, query: Readonly<Record<string, unknown>>) =>
      this.#builderDaemon.request("POST", path, {
        query,
        timeoutMs: slowRequestTimeoutMs,
        signal: this.#removalController.signal,
      });
    await prune("/images/prune", {});
    await prune("/build/prune", { all: true, filters: { type: ["source.local"] } });
    if (usedSinceMs !== undefined && usedSinceMs < this.#startedAtMs) {
      const until = `${Math.ceil((this.#clock.now() - usedSinceMs) / 1000)}s`;
      await prune("/build/prune", { all: true, filters: { type: ["regular"], until: [until] } });
    }
    // Docker 28 renamed keep-storage to reserved-space.
    await prune("/build/prune", { all: true, "keep-storage": keepBytes, "reserved-space": keepBytes });
  }

  /** Looks for an OOM event in Docker's event log, because the container itself may already be gone. */
  async wasOomKilled(): Promise<boolean> {
    const [since, until] = [this.#startedAtMs, this.#clock.now()].map((ms) => (ms / 1000).toFixed(3));
    const query = { since, until, filters: { container: [this.#id], event: ["oom"] } };
    return (await Array.fromAsync(jsonLines(await this.#hostDaemon.stream("GET", "/events", { query })))).length > 0;
  }

  async remove(): Promise<void> {
    this.#removalController.abort();
    this.#attachStream?.close();
    if (this.#id !== "") await this.#removeContainer(this.#id);
  }

  async #removeContainer(nameOrId: string): Promise<void> {
    const deadlineMs = this.#clock.monotonicMs() + slowRequestTimeoutMs;
    for (;;) {
      try {
        const request = { query: { force: true }, timeoutMs: slowRequestTimeoutMs };
        return void (await this.#hostDaemon.request("DELETE", `/containers/${nameOrId}`, request));
      } catch (error) {
        if (statusOf(error) === 404) return;
        // 409 means that Docker is already removing the container.
        if (statusOf(error) !== 409 || this.#clock.monotonicMs() > deadlineMs) throw error;
        await sleep(this.#clock, daemonPollMs);
      }
    }
  }

  async #inspect(id: string): Promise<InspectedContainer | undefined> {
    try {
      return InspectedContainer.parse(await this.#hostDaemon.request("GET", `/containers/${id}/json`));
    } catch (error) {
      if (statusOf(error) === 404) return undefined;
      throw error;
    }
  }
}

/** The flags that give the builder's daemon the registry mirrors and insecure registries of the host's daemon. */
function registryFlags({ RegistryConfig: config }: z.infer<typeof DaemonInfo>): string[] {
  const insecure = Object.entries(config?.IndexConfigs ?? {}).filter(([, { Secure }]) => !Secure);
  return [
    ...(config?.Mirrors ?? []).map((url) => `--registry-mirror=${url}`),
    ...insecure.map(([name]) => `--insecure-registry=${name}`),
  ];
}

/** Docker would drop the IPv6 servers, because its own network has no IPv6, and fall back to public IPv4 ones. */
function ipv6Resolvers(): { readonly Dns?: string[] } {
  const servers = upstreamNameservers();
  const ipv6 = servers.filter((server) => server.includes(":") && !server.includes("%"));
  return ipv6.length > 0 && (reachesOnlyIpv6() || servers.every((server) => server.includes(":"))) ? { Dns: ipv6 } : {};
}

function createContainerRequest(
  { cacheDirectory, memoryBytes, swapBytes = 0, deniedAddresses, deniedIpv6Addresses, egress }: BuilderSettings,
  info: z.infer<typeof DaemonInfo>,
  ioWeight: { readonly BlkioWeight?: number },
): unknown {
  const readOnly = (Source: string, Target: string) => ({ Type: "bind", Source, Target, ReadOnly: true });
  const programs = [...requiredPrograms.map((name) => [name, findProgram(name)]), ["docker-buildx", findBuildx()]];
  return {
    Image: pauseImage,
    Entrypoint: [
      "/bin/sh",
      "-c",
      startupScript,
      "builder",
      firewallRules(deniedAddresses, egress, deniedIpv6Addresses),
      ...(deniedIpv6Addresses ? daemonIpv6Flags : []),
      ...registryFlags(info),
    ],
    Env: [
      "PATH=/programs:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
      `DOCKER_HOST=unix://${daemonSocket}`,
      `DOCKER_CONFIG=${dockerConfigDirectory}`,
      "HOME=/run/home",
      "BUILDX_NO_DEFAULT_ATTESTATIONS=1",
      // Stop buildx from running git, because git would obey the configuration in an uploaded .git directory.
      "BUILDX_GIT_INFO=0",
    ],
    OpenStdin: true,
    StdinOnce: true,
    AttachStdin: true,
    HostConfig: {
      Privileged: true,
      AutoRemove: true,
      CgroupnsMode: "private",
      UsernsMode: "host",
      NetworkMode: "bridge",
      ...(deniedIpv6Addresses && ipv6Resolvers()),
      LogConfig: { Type: "none" },
      Memory: memoryBytes,
      MemorySwap: memoryBytes + swapBytes,
      OomScoreAdj: 1000,
      CpuShares: 2,
      CgroupParent: builderCgroup(info.CgroupDriver),
      PidsLimit: maxProcesses,
      ...ioWeight,
      Tmpfs: { "/run": "exec", "/var/run": "exec", "/tmp": "exec" },
      Mounts: [
        ...hostPaths.filter((path) => existsSync(path)).map((path) => readOnly(path, path)),
        ...programs.flatMap(([name, path]) => (path ? [readOnly(realpathSync(path), `/programs/${name}`)] : [])),
        { Type: "bind", Source: cacheDirectory, Target: "/var/lib/docker" },
      ],
    },
  };
}
