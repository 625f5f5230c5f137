import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import Docker from "dockerode";
import type { Log } from "../../../env/log.ts";
import { realClock } from "../../../env/real/clock.ts";
import { realKernelFiles } from "../../../env/real/host/kernel_files.ts";
import { labels, type PodIdentity } from "../../container/names.ts";
import {
  type ContainerConfig,
  type ContainerRuntime,
  RuntimeError,
  type SandboxConfig,
} from "../../container/runtime.ts";
import { containerRuntimeContract, type RuntimeUnderTest } from "../../container/runtime_contract.ts";
import { Cgroups } from "../../metrics/cgroups.ts";
import { tar } from "../image_archive.ts";
import { createDockerRuntime } from "./runtime.ts";

setDefaultTimeout(60_000);

const dockerHost = process.env.DOCKER_HOST ?? "unix:///var/run/docker.sock";
const docker = new Docker();
const isDockerAvailable = await docker.ping().then(
  () => true,
  () => false,
);

/** A container that runs `command` in a shell. */
function shellContainer(pod: PodIdentity, name: string, command: string): ContainerConfig {
  return {
    pod,
    name,
    attempt: 0,
    image: "busybox:latest",
    command: ["sh", "-c", command],
    env: [],
    mounts: [],
    stdin: false,
    stdinOnce: false,
    tty: false,
    resources: { oomScoreAdjust: 0 },
    security: {
      privileged: false,
      supplementalGroups: [],
      readOnlyRootFilesystem: false,
      addCapabilities: [],
      dropCapabilities: [],
      noNewPrivileges: false,
      seccompProfile: "default",
      seLinuxLabel: [],
    },
    labels: {},
  };
}

/** Runs a container to completion, and returns its ID and output. */
async function runContainer(
  runtime: ContainerRuntime,
  sandboxId: string,
  pod: PodIdentity,
  command: string,
  overrides: Partial<ContainerConfig> = {},
) {
  const id = await runtime.createContainer(sandboxId, { ...shellContainer(pod, "main", command), ...overrides });
  await runtime.startContainer(id);
  let output = "";
  const options = { follow: true, timestamps: false, stdout: true, stderr: true };
  for await (const { bytes } of await runtime.logs(id, options, new AbortController().signal))
    output += Buffer.from(bytes).toString();
  return { id, output };
}

/** Starts a registry that requires basic authentication and serves one empty image, `<name>:1`. */
function startRegistry(name: string, login: string) {
  const sha256 = (bytes: Uint8Array | string) => `sha256:${createHash("sha256").update(bytes).digest("hex")}`;
  const layer = tar([{ path: "empty", type: "directory", mode: 0o755 }]);
  const gzippedLayer = gzipSync(layer);
  const rootfs = { type: "layers", diff_ids: [sha256(layer)] };
  const config = JSON.stringify({ architecture: "amd64", os: "linux", config: {}, rootfs });
  const manifestType = "application/vnd.docker.distribution.manifest.v2+json";
  const manifest = JSON.stringify({
    schemaVersion: 2,
    mediaType: manifestType,
    config: {
      mediaType: "application/vnd.docker.container.image.v1+json",
      size: config.length,
      digest: sha256(config),
    },
    layers: [
      {
        mediaType: "application/vnd.docker.image.rootfs.diff.tar.gzip",
        size: gzippedLayer.length,
        digest: sha256(gzippedLayer),
      },
    ],
  });
  const responses = new Map<string, { readonly type: string; readonly body: string | Uint8Array<ArrayBuffer> }>([
    ["/v2/", { type: "application/json", body: "{}" }],
    [`/v2/${name}/blobs/${sha256(config)}`, { type: "application/octet-stream", body: config }],
    [
      `/v2/${name}/blobs/${sha256(gzippedLayer)}`,
      { type: "application/octet-stream", body: new Uint8Array(gzippedLayer) },
    ],
    [`/v2/${name}/manifests/1`, { type: manifestType, body: manifest }],
    [`/v2/${name}/manifests/${sha256(manifest)}`, { type: manifestType, body: manifest }],
  ]);
  return Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    fetch(request) {
      const wanted = `Basic ${Buffer.from(login).toString("base64")}`;
      if (request.headers.get("authorization") !== wanted) {
        const headers = { "www-authenticate": 'Basic realm="registry"' };
        return Response.json({ errors: [{ code: "UNAUTHORIZED", message: "log in" }] }, { status: 401, headers });
      }
      const response = responses.get(new URL(request.url).pathname);
      if (response === undefined)
        return Response.json({ errors: [{ code: "MANIFEST_UNKNOWN", message: "manifest unknown" }] }, { status: 404 });
      const headers = { "content-type": response.type, "docker-content-digest": sha256(response.body) };
      return new Response(response.body, { headers });
    },
  });
}

const log: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => log };
const uid = () => randomBytes(8).toString("hex");
const runtimeOf = (clusterUid: string, host = dockerHost) =>
  createDockerRuntime({ dockerHost: host, clusterUid, clock: realClock, log });

describe.skipIf(!isDockerAvailable)("a real runtime (needs Docker)", () => {
  const clusterUids: string[] = [];
  beforeAll(async () => {
    // Skip the image build if the test images exist, because the build downloads a package and would fail in an
    // isolated network namespace.
    if ((await docker.listImages({ filters: { reference: ["busybox:latest"] } })).length > 0) return;
    const script = join(import.meta.dirname, "..", "..", "..", "..", "scripts", "test_images.ts");
    const build = spawnSync(process.execPath, [script], { encoding: "utf8" });
    expect(build.status, build.stderr).toBe(0);
  });
  afterAll(async () => {
    for (const cluster of clusterUids) {
      const leftovers = await docker.listContainers({
        all: true,
        filters: { label: [`${labels.cluster}=${cluster}`] },
      });
      await Promise.all(leftovers.map(({ Id: id }) => docker.getContainer(id).remove({ force: true, v: true })));
    }
  });

  containerRuntimeContract("Docker", async (): Promise<RuntimeUnderTest> => {
    const cluster = uid();
    clusterUids.push(cluster);
    return {
      runtime: runtimeOf(cluster),
      otherClusterRuntime: runtimeOf(uid()),
      newUid: uid,
      commands: {
        image: "busybox:latest",
        runsUntilSigterm: ["sh", "-c", "trap 'exit 0' TERM; while :; do sleep 1 & wait $!; done"],
        ignoresSigterm: ["sh", "-c", "trap '' TERM; while :; do sleep 1; done"],
        printAndExit: (out, err, code) => ["sh", "-c", `echo "${out}"; echo "${err}" >&2; exit ${code}`],
        copiesStdin: ["cat"],
        nonexistent: ["/no/such/program"],
      },
    };
  });

  test("reads an image's users and groups, and leaves no temporary container behind", async () => {
    const cluster = uid();
    clusterUids.push(cluster);
    const runtime = runtimeOf(cluster);
    const listClusterContainers = () =>
      docker.listContainers({ all: true, filters: { label: [`${labels.cluster}=${cluster}`] } });
    const id = (await runtime.imageStatus("busybox:latest"))?.id ?? "";
    const { passwd, group } = await runtime.imageAccounts(id);
    expect([passwd, group]).toEqual([expect.stringContaining("nobody:x:65534"), expect.stringContaining("root:x:0:")]);
    expect(await listClusterContainers()).toEqual([]);
    await docker.createContainer({ Image: id, Labels: { [labels.cluster]: cluster, [labels.imageReader]: "old" } });
    expect(await runtime.list()).toEqual({ sandboxes: [], containers: [] });
    expect(await listClusterContainers()).toEqual([]);
  });

  describe("Docker", () => {
    /** Starts a sandbox with a new cluster UID. */
    async function startSandbox(name: string, overrides: Partial<SandboxConfig> = {}) {
      const cluster = uid();
      clusterUids.push(cluster);
      const runtime = runtimeOf(cluster);
      const pod = { namespace: "default", name, uid: uid() };
      const sandboxId = await runtime.createPodSandbox({
        pod,
        attempt: 0,
        hostname: name,
        network: "pod",
        hostPid: false,
        hostIpc: false,
        shareProcessNamespace: false,
        sysctls: {},
        labels: {},
        ...overrides,
      });
      await runtime.startPodSandbox(sandboxId);
      return { runtime, pod, sandboxId };
    }

    test("the pause process reaps orphaned processes", async () => {
      const { runtime, pod, sandboxId } = await startSandbox("shared", { shareProcessNamespace: true });
      // An orphaned process is reparented to PID 1, which must reap it.
      const orphanScript = "(sleep 0.2 &) ; sleep 0.6; grep -l 'State:.Z' /proc/[0-9]*/status; cat /proc/1/comm";
      const { id, output } = await runContainer(runtime, sandboxId, pod, orphanScript);
      expect(output).toBe("pause\n");
      await runtime.stopContainer(sandboxId, 10);
      // Docker updates its list a moment after a stop has returned.
      const state = async () => (await runtime.list()).sandboxes[0]?.state;
      for (let tries = 0; tries < 100 && (await state()) === "running"; tries++) await Bun.sleep(100);
      expect(await state()).toBe("exited");
      await runtime.removeContainer(id);
      await runtime.removePodSandbox(sandboxId);
    });

    test("an exec's output is complete if its reader stalls while it exits (slow)", async () => {
      const { runtime, pod, sandboxId } = await startSandbox("stalled");
      const id = await runtime.createContainer(sandboxId, shellContainer(pod, "main", "exec sleep 600"));
      await runtime.startContainer(id);
      // Docker loses output only if the last bytes are in the last pipe, of 64 kB. The other pipes vary in size.
      const sizes = Array.from({ length: 24 }, (_, index) => 900_000 + index * 50_000);
      const readWithStall = async (size: number) => {
        const command = ["head", "-c", String(size), "/dev/zero"];
        const stream = await runtime.exec(id, { command, stdin: false, tty: false });
        let length = 0;
        for await (const { bytes } of stream.output) {
          if (length === 0) await Bun.sleep(20_000);
          length += bytes.length;
        }
        return length;
      };
      expect(await Promise.all(sizes.map(readWithStall))).toEqual(sizes);
    });

    test("a container can join another container's PID namespace and mount the host's root", async () => {
      const { runtime, pod, sandboxId } = await startSandbox("seen");
      const target = await runtime.createContainer(sandboxId, shellContainer(pod, "target", "exec sleep 4711"));
      await runtime.startContainer(target);
      const { output } = await runContainer(
        runtime,
        sandboxId,
        pod,
        "tr '\\0' ' ' </proc/1/cmdline; ls -d /host/proc",
        {
          pidNamespaceOf: target,
          // Mounting "/" needs special mount propagation settings, because "/" contains Docker's data directory.
          mounts: [{ hostPath: "/", containerPath: "/host", readOnly: false }],
        },
      );
      expect(output).toBe("sleep 4711 /host/proc\n");
    });

    test("a memory limit below the current usage is rejected, because the kernel might kill the container", async () => {
      const { runtime, pod, sandboxId } = await startSandbox("greedy");
      const holdMemoryScript = "x=$(head -c 20000000 /dev/zero | tr '\\0' x); echo full; sleep 4711; exit";
      const id = await runtime.createContainer(sandboxId, shellContainer(pod, "main", holdMemoryScript));
      await runtime.startContainer(id);
      const options = { follow: true, timestamps: false, stdout: true, stderr: true };
      const stopFollowing = new AbortController();
      for await (const _ of await runtime.logs(id, options, stopFollowing.signal)) stopFollowing.abort();
      const setMemoryLimit = (memoryLimitBytes: number) =>
        runtime.updateContainer(id, { memoryLimitBytes, oomScoreAdjust: 0 });
      await expect(setMemoryLimit(10_000_000)).rejects.toThrow("memory limit (10000000) below current usage");
      await setMemoryLimit(200_000_000);
      const { HostConfig } = await docker.getContainer(id).inspect();
      expect([HostConfig.Memory, HostConfig.MemorySwap]).toEqual([200_000_000, 200_000_000]);
    });

    test("a running container gets a memory ceiling, which outlasts an update of its other resources", async () => {
      const { runtime, pod, sandboxId } = await startSandbox("ceiling");
      const id = await runtime.createContainer(sandboxId, shellContainer(pod, "main", "exec sleep 4711"));
      await runtime.startContainer(id);
      await runtime.setMemoryCeiling(id, 2 ** 30);
      await runtime.updateContainer(id, { cpuShares: 4, oomScoreAdjust: 0 });
      const cgroups = new Cgroups(realKernelFiles, () => performance.now());
      const file = cgroups.version === 2 ? "memory.swap.max" : "memory.memsw.limit_in_bytes";
      expect(Number(cgroups.readContainerFile(id, "memory", file))).toBe(2 ** 30);
    });

    test("a new sandbox has the pod's hostname and sysctls, only a loopback interface, and IPv6 disabled", async () => {
      const { runtime, pod, sandboxId } = await startSandbox("bare", {
        hostname: "bare-name",
        sysctls: { "net.ipv4.ip_local_port_range": "2000 3000" },
      });
      const ipv6 = "/proc/sys/net/ipv6/conf/default/disable_ipv6";
      const command = `hostname; ls /sys/class/net; cat /proc/sys/net/ipv4/ip_local_port_range; cat ${ipv6} || echo 1`;
      const { output } = await runContainer(runtime, sandboxId, pod, command);
      expect(output).toBe("bare-name\nlo\n2000\t3000\n1\n");
    });

    test("pulls with credentials, and distinguishes a missing image from an unreachable registry", async () => {
      const registry = startRegistry("secret/image", "sailor:rum");
      const host = `127.0.0.1:${registry.port}`;
      const image = `${host}/secret/image:1`;
      const runtime = runtimeOf(uid());
      const pullOutcome = (promise: Promise<unknown>) =>
        promise.then(
          () => "pulled",
          (error: unknown) => (error instanceof RuntimeError ? error.code : String(error)),
        );
      try {
        expect(await pullOutcome(runtime.pullImage(image))).toBe("ImageNotFound");
        const login = { username: "sailor", password: "rum", serverAddress: host };
        expect(await pullOutcome(runtime.pullImage(`${host}/secret/image:2`, undefined, login))).toBe("ImageNotFound");
        expect(await runtime.imageStatus(image)).toBeUndefined();
        expect(await pullOutcome(runtime.pullImage(image, undefined, login))).toBe("pulled");
        const sourcesOf = async (name: string) => {
          const found = await runtime.imageStatus(name);
          return found?.sources ?? runtime.imageSources(found?.id ?? "");
        };
        expect(await runtime.imageStatus(image)).toMatchObject({ tags: [image] });
        // Docker's containerd image store records the registry without its port.
        const isContainerdStore = JSON.stringify((await docker.info()).DriverStatus).includes("containerd.snapshotter");
        expect(await sourcesOf(image)).toEqual([`${isContainerdStore ? "127.0.0.1" : host}/secret/image`]);
        expect(await sourcesOf("busybox:latest")).toEqual([]);
      } finally {
        await docker
          .getImage(image)
          .remove({ force: true })
          .catch(() => undefined);
        await registry.stop(true);
      }
      expect(await pullOutcome(runtime.pullImage(image))).toBe("RegistryUnavailable");
    });

    test("an unreachable Docker daemon results in Unavailable", async () => {
      const unreachable = runtimeOf(uid(), "unix:///tmp/no-such-engine.sock");
      const error = await unreachable.version().catch((cause: unknown) => cause);
      expect(error).toBeInstanceOf(RuntimeError);
      expect(error).toMatchObject({ code: "Unavailable" });
      expect(String(error)).toContain("unix:///tmp/no-such-engine.sock");
    });

    test("pod-level limits are set on a parent cgroup, which is removed with the pod", async () => {
      const limits = { memoryBytes: 64 * 2 ** 20, cpuQuotaMicros: 20_000 };
      const { runtime, pod, sandboxId } = await startSandbox("bounded", { limits });
      const { id } = await runContainer(runtime, sandboxId, pod, "true");
      const directories = ["", "memory/", "cpu/", "cpu,cpuacct/"].map(
        (controllerDir) => `/sys/fs/cgroup/${controllerDir}wherry/pod${pod.uid}`,
      );
      const existingCgroups = () => directories.filter((directory) => existsSync(directory));
      const read = (...names: string[]) =>
        existingCgroups()
          .flatMap((directory) => names.map((name) => `${directory}/${name}`))
          .filter((file) => existsSync(file))
          .map((file) => readFileSync(file, "utf8").trim());
      // The directories are not found under the systemd cgroup driver, which names them differently. Skip the check in
      // that case.
      if (existingCgroups().length > 0) {
        expect(read("memory.max", "memory.limit_in_bytes")).toEqual([String(limits.memoryBytes)]);
        expect(read("cpu.max", "cpu.cfs_quota_us")[0]).toMatch(/^20000/);
      }
      await runtime.stopPodSandbox(sandboxId);
      await runtime.removeContainer(id);
      await runtime.removePodSandbox(sandboxId);
      expect(existingCgroups()).toEqual([]);
    }, 60_000);

    test("an exec with a TTY has a single output stream and can be resized", async () => {
      const { runtime, pod, sandboxId } = await startSandbox("terminal");
      const body = { pod, name: "main", attempt: 0, image: "busybox:latest", env: [], mounts: [] };
      const security = {
        privileged: false,
        supplementalGroups: [],
        readOnlyRootFilesystem: false,
        addCapabilities: [],
        dropCapabilities: [],
        noNewPrivileges: false,
        seccompProfile: "default" as const,
        seLinuxLabel: [],
      };
      const id = await runtime.createContainer(sandboxId, {
        ...body,
        command: ["sleep", "60"],
        stdin: false,
        stdinOnce: false,
        tty: false,
        resources: { oomScoreAdjust: 0 },
        security,
        labels: {},
      });
      await runtime.startContainer(id);
      const stream = await runtime.exec(id, { command: ["sh"], stdin: true, tty: true });
      await stream.resize(91, 17);
      await stream.writeStdin(new TextEncoder().encode("stty size; hostname; exit 4\n"));
      let output = "";
      for await (const { bytes } of stream.output) output += Buffer.from(bytes).toString();
      expect(output).toContain("17 91");
      expect(output).toContain("terminal");
      expect(await stream.exitCode).toBe(4);
      await runtime.stopPodSandbox(sandboxId);
      await runtime.removeContainer(id);
      await runtime.removePodSandbox(sandboxId);
    });
  });
});
