/**
 * The contract suite for ContainerRuntime. It runs against real Docker (docker/real/runtime.test.ts) and against the
 * simulated runtime.
 */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import {
  type ContainerConfig,
  type ContainerRuntime,
  type LogChunk,
  type ObservedContainer,
  RuntimeError,
  type RuntimeErrorCode,
  type SandboxConfig,
} from "./runtime.ts";

/** Commands for the runtime under test: shell commands for Docker, and scripted commands for the simulated runtime. */
export interface TestCommands {
  readonly image: string;
  /** Runs until it receives SIGTERM. */
  readonly runsUntilSigterm: readonly string[];
  /** Ignores SIGTERM, and runs until it receives SIGKILL. */
  readonly ignoresSigterm: readonly string[];
  /** Writes `out` to standard output and `err` to standard error, then exits with `code`. */
  printAndExit(out: string, err: string, code: number): readonly string[];
  /** Copies standard input to standard output until EOF. */
  readonly copiesStdin: readonly string[];
  /** A command that does not exist. */
  readonly nonexistent: readonly string[];
}

export interface RuntimeUnderTest {
  readonly runtime: ContainerRuntime;
  /** A runtime for a different cluster on the same Docker daemon. */
  readonly otherClusterRuntime: ContainerRuntime;
  readonly commands: TestCommands;
  /** Returns a pod UID that is unique in this test run. */
  newUid(): string;
}

const decode = (chunks: readonly LogChunk[], stream: LogChunk["stream"]) =>
  Buffer.concat(chunks.filter((chunk) => chunk.stream === stream).map((chunk) => chunk.bytes)).toString();

async function collect<T>(source: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const one of source) all.push(one);
  return all;
}

async function errorCodeOf(promise: Promise<unknown>): Promise<RuntimeErrorCode | "no error"> {
  try {
    await promise;
    return "no error";
  } catch (error) {
    if (error instanceof RuntimeError) return error.code;
    throw error;
  }
}

export function containerRuntimeContract(name: string, create: () => Promise<RuntimeUnderTest>): void {
  describe(`${name} satisfies the ContainerRuntime contract`, () => {
    let fixture: RuntimeUnderTest;
    let pod: { namespace: string; name: string; uid: string };

    beforeEach(async () => {
      fixture = await create();
      pod = { namespace: "default", name: "web", uid: fixture.newUid() };
    });
    afterEach(async () => {
      const { sandboxes, containers } = await fixture.runtime.list();
      await Promise.all(containers.map(({ id }) => fixture.runtime.removeContainer(id)));
      await Promise.all(sandboxes.map(({ id }) => fixture.runtime.removePodSandbox(id)));
    });

    const sandboxConfig = (changes: Partial<SandboxConfig> = {}): SandboxConfig => ({
      pod,
      attempt: 0,
      hostname: "web",
      network: "pod",
      hostPid: false,
      hostIpc: false,
      shareProcessNamespace: false,
      podAddress: "10.42.0.7/24",
      sysctls: {},
      labels: { "example.com/kept": "yes" },
      ...changes,
    });
    const containerConfig = (changes: Partial<ContainerConfig> = {}): ContainerConfig => ({
      pod,
      name: "main",
      attempt: 0,
      image: fixture.commands.image,
      command: fixture.commands.runsUntilSigterm,
      env: [{ name: "GREETING", value: "ahoy" }],
      mounts: [],
      stdin: false,
      stdinOnce: false,
      tty: false,
      resources: { oomScoreAdjust: 1000 },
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
      labels: { "example.com/hash": "1" },
      ...changes,
    });

    async function startPod(changes: Partial<ContainerConfig> = {}): Promise<{ sandboxId: string; id: string }> {
      const sandboxId = await fixture.runtime.createPodSandbox(sandboxConfig());
      const [, id] = await Promise.all([
        fixture.runtime.startPodSandbox(sandboxId),
        fixture.runtime.createContainer(sandboxId, containerConfig(changes)),
      ]);
      await fixture.runtime.startContainer(id);
      return { sandboxId, id };
    }

    test("finds the image directory and a running container's writable layer", async () => {
      const { id } = await startPod();
      await fixture.runtime.list();
      expect(await fixture.runtime.imageDirectory()).toStartWith("/");
      expect(await fixture.runtime.writableLayer(id)).toEqual({
        directory: expect.stringMatching(/^\//),
        lowerDirectories: expect.arrayContaining([expect.stringMatching(/^\//)]),
      });
    });

    /** Waits until the container `id` satisfies `matches`. Checks after each event, and every 2 s. */
    async function waitForContainer(
      id: string,
      matches: (container: ObservedContainer) => boolean,
    ): Promise<ObservedContainer> {
      const controller = new AbortController();
      const events = fixture.runtime.events(controller.signal)[Symbol.asyncIterator]();
      try {
        for (let next = events.next(); ;) {
          // Like the kubelet, also list without an event. On Docker 20.10, events alone can miss an exit.
          const event = await Promise.race([next, new Promise<void>((resolve) => setTimeout(resolve, 2000))]);
          if (event?.done) break;
          if (event !== undefined) next = events.next();
          const { containers } = await fixture.runtime.list();
          const found = containers.find((container) => container.id === id);
          if (found && matches(found)) return found;
        }
      } finally {
        controller.abort();
      }
      throw new Error("the events ended");
    }

    test("a list filtered by pod UID has only the containers of those pods", async () => {
      const sandboxId = await fixture.runtime.createPodSandbox(sandboxConfig());
      const id = await fixture.runtime.createContainer(sandboxId, containerConfig());
      const other = { ...pod, name: "other", uid: fixture.newUid() };
      const otherId = await fixture.runtime.createPodSandbox(sandboxConfig({ pod: other }));
      const ids = async (...podUids: string[]) => {
        const { sandboxes, containers } = await fixture.runtime.list(podUids);
        return [...sandboxes, ...containers].map((one) => one.id).sort();
      };
      expect(await ids(pod.uid)).toEqual([sandboxId, id].sort());
      expect(await ids(other.uid, pod.uid)).toEqual([sandboxId, id, otherId].sort());
      expect(await ids(fixture.newUid())).toEqual([]);
    });

    test("ping resolves", async () => {
      expect(await fixture.runtime.ping()).toBeUndefined();
    });

    test("runs a container that was created while its sandbox was starting", async () => {
      const { sandboxId, id } = await startPod();
      const { sandboxes, containers } = await fixture.runtime.list();
      const [sandbox] = sandboxes;
      expect(sandbox).toMatchObject({ id: sandboxId, pod, attempt: 0, state: "running", podAddress: "10.42.0.7/24" });
      expect(sandbox?.pid).toBeGreaterThan(1);
      expect(sandbox?.labels["example.com/kept"]).toBe("yes");
      const [container] = containers;
      expect(container).toMatchObject({ id, sandboxId, pod, name: "main", attempt: 0, state: "running" });
      expect(container?.image).toBe(fixture.commands.image);
      expect(container?.imageId).toMatch(/^sha256:/);
      expect(container?.labels["example.com/hash"]).toBe("1");
      expect(container?.startedAtMs).toBeGreaterThanOrEqual(container?.createdAtMs ?? Number.POSITIVE_INFINITY);
    });

    test("create returns the existing container with the same name, running or not", async () => {
      const { sandboxId, id } = await startPod();
      expect(await fixture.runtime.createPodSandbox(sandboxConfig())).toBe(sandboxId);
      expect(await fixture.runtime.createContainer(sandboxId, containerConfig())).toBe(id);
      const next = await fixture.runtime.createContainer(sandboxId, containerConfig({ attempt: 1 }));
      expect(next).not.toBe(id);
    });

    test("create replaces a container with the same name if its IP or sandbox differs", async () => {
      const oldSandbox = await fixture.runtime.createPodSandbox(sandboxConfig());
      const oldContainer = await fixture.runtime.createContainer(oldSandbox, containerConfig());
      const newSandbox = await fixture.runtime.createPodSandbox(sandboxConfig({ podAddress: "10.42.0.8/24" }));
      expect(newSandbox).not.toBe(oldSandbox);
      const newContainer = await fixture.runtime.createContainer(newSandbox, containerConfig());
      expect(newContainer).not.toBe(oldContainer);
      const { sandboxes, containers } = await fixture.runtime.list();
      expect(sandboxes).toMatchObject([{ id: newSandbox, podAddress: "10.42.0.8/24" }]);
      expect(containers).toMatchObject([{ id: newContainer, sandboxId: newSandbox }]);
    });

    test("an exited container retains its exit code, stdout and stderr", async () => {
      const { id } = await startPod({ command: fixture.commands.printAndExit("to out", "to err", 3) });
      const exited = await waitForContainer(id, (container) => container.state === "exited");
      expect(exited).toMatchObject({ exitCode: 3, oomKilled: false });
      expect(exited.finishedAtMs).toBeGreaterThanOrEqual(exited.startedAtMs ?? Number.POSITIVE_INFINITY);
      const options = { follow: false, timestamps: false, stdout: true, stderr: true };
      const chunks = await collect(await fixture.runtime.logs(id, options, new AbortController().signal));
      expect(decode(chunks, "stdout")).toBe("to out\n");
      expect(decode(chunks, "stderr")).toBe("to err\n");
      const onlyErr = await collect(
        await fixture.runtime.logs(id, { ...options, stdout: false }, new AbortController().signal),
      );
      expect(decode(onlyErr, "stdout")).toBe("");
      expect(decode(onlyErr, "stderr")).toBe("to err\n");
    });

    test("a followed log stream ends when the container exits or the reader aborts", async () => {
      const options = { follow: true, timestamps: false, stdout: true, stderr: true };
      const { sandboxId, id } = await startPod();
      const untilExit = collect(await fixture.runtime.logs(id, options, new AbortController().signal));
      const readerAbort = new AbortController();
      const untilAbort = collect(await fixture.runtime.logs(id, options, readerAbort.signal));
      readerAbort.abort();
      expect(await untilAbort).toEqual([]);
      await fixture.runtime.stopContainer(id, 5);
      expect(await untilExit).toEqual([]);
      await fixture.runtime.stopPodSandbox(sandboxId);
    });

    test("stop sends SIGTERM, then SIGKILL after the grace period, and is idempotent", async () => {
      const { id } = await startPod();
      await fixture.runtime.stopContainer(id, 30);
      await fixture.runtime.stopContainer(id, 30);
      const terminated = await waitForContainer(id, (container) => container.state === "exited");
      expect(terminated.exitCode).not.toBe(137);
      const stubbornId = await fixture.runtime.createContainer(
        terminated.sandboxId,
        containerConfig({ name: "stubborn", command: fixture.commands.ignoresSigterm }),
      );
      await fixture.runtime.startContainer(stubbornId);
      await fixture.runtime.stopContainer(stubbornId, 1);
      const killed = await waitForContainer(stubbornId, (container) => container.state === "exited");
      expect(killed.exitCode).toBe(137);
    });

    test("a running container is resized in place, but not below its memory usage", async () => {
      const { id } = await startPod({ resources: { cpuShares: 2, oomScoreAdjust: 1000 } });
      const [before] = (await fixture.runtime.list()).containers;
      const resize = (containerId: string, memoryLimitBytes: number) =>
        fixture.runtime.updateContainer(containerId, {
          cpuShares: 512,
          cpuQuotaMicros: 50_000,
          memoryLimitBytes,
          oomScoreAdjust: 1000,
        });
      await resize(id, 64 * 2 ** 20);
      await resize(id, 32 * 2 ** 20);
      expect(await errorCodeOf(resize(id, 1))).toBe("InvalidArgument");
      expect((await fixture.runtime.list()).containers).toEqual(before ? [before] : []);
      await fixture.runtime.removeContainer(id);
      expect(await errorCodeOf(resize(id, 64 * 2 ** 20))).toBe("NotFound");
    });

    test("stopping a sandbox kills its containers, and removal is idempotent", async () => {
      const { sandboxId, id } = await startPod({ command: fixture.commands.ignoresSigterm });
      await fixture.runtime.stopPodSandbox(sandboxId);
      await fixture.runtime.stopPodSandbox(sandboxId);
      const { sandboxes, containers } = await fixture.runtime.list();
      expect(sandboxes.map(({ state }) => state)).toEqual(["exited"]);
      expect(containers.map(({ state }) => state)).toEqual(["exited"]);
      await fixture.runtime.removeContainer(id);
      await fixture.runtime.removeContainer(id);
      await fixture.runtime.removePodSandbox(sandboxId);
      await fixture.runtime.removePodSandbox(sandboxId);
      expect(await fixture.runtime.list()).toEqual({ sandboxes: [], containers: [] });
      expect(await errorCodeOf(fixture.runtime.startContainer(id))).toBe("NotFound");
    });

    test("stopping a sandbox that never ran leaves it in the created state", async () => {
      const sandboxId = await fixture.runtime.createPodSandbox(sandboxConfig());
      await fixture.runtime.stopPodSandbox(sandboxId);
      expect((await fixture.runtime.list()).sandboxes).toMatchObject([{ id: sandboxId, state: "created" }]);
      await fixture.runtime.removePodSandbox(sandboxId);
      expect((await fixture.runtime.list()).sandboxes).toEqual([]);
    });

    test("a missing image and a missing command have different error codes", async () => {
      const sandboxId = await fixture.runtime.createPodSandbox(sandboxConfig());
      await fixture.runtime.startPodSandbox(sandboxId);
      const noImage = containerConfig({ image: "registry.invalid/absent:1" });
      expect(await errorCodeOf(fixture.runtime.createContainer(sandboxId, noImage))).toBe("ImageNotFound");
      expect(await fixture.runtime.imageStatus("registry.invalid/absent:1")).toBeUndefined();
      expect((await fixture.runtime.imageStatus(fixture.commands.image))?.id).toMatch(/^sha256:/);
      const id = await fixture.runtime.createContainer(
        sandboxId,
        containerConfig({ command: fixture.commands.nonexistent }),
      );
      expect(await errorCodeOf(fixture.runtime.startContainer(id))).toBe("StartFailed");
      const { containers } = await fixture.runtime.list();
      expect(containers[0]).toMatchObject({ id, state: "exited" });
      expect(containers[0]?.error).not.toBe("");
      expect(containers[0]?.exitCode).not.toBe(0);
    });

    test("an image is not found by the start of its ID", async () => {
      const id = (await fixture.runtime.imageStatus(fixture.commands.image))?.id ?? "";
      expect((await fixture.runtime.imageStatus(id))?.id).toBe(id);
      for (const prefix of [id.slice(7, 19), id.slice(0, 19), id.slice(0, -1)])
        expect(await fixture.runtime.imageStatus(prefix)).toBeUndefined();
    });

    test("an image in use is not removed, and removing a missing image is not an error", async () => {
      await startPod();
      const image = await fixture.runtime.imageStatus(fixture.commands.image);
      expect(await fixture.runtime.removeImage(image?.id ?? "")).toBe(false);
      expect(await fixture.runtime.imageStatus(fixture.commands.image)).toEqual(image);
      expect(await fixture.runtime.removeImage(`sha256:${"0".repeat(64)}`)).toBe(true);
    });

    test("exec returns output and the exit code, forwards EOF on stdin, and times out", async () => {
      const { id } = await startPod();
      const printStream = await fixture.runtime.exec(id, {
        command: fixture.commands.printAndExit("here", "there", 7),
        stdin: false,
        tty: false,
      });
      const chunks = await collect(printStream.output);
      expect(decode(chunks, "stdout")).toBe("here\n");
      expect(decode(chunks, "stderr")).toBe("there\n");
      expect(await printStream.exitCode).toBe(7);

      const copyStream = await fixture.runtime.exec(id, {
        command: fixture.commands.copiesStdin,
        stdin: true,
        tty: false,
      });
      await copyStream.writeStdin(new TextEncoder().encode("through"));
      copyStream.endStdin();
      expect(decode(await collect(copyStream.output), "stdout")).toBe("through");
      expect(await copyStream.exitCode).toBe(0);

      const slowStream = await fixture.runtime.exec(id, {
        command: fixture.commands.ignoresSigterm,
        stdin: false,
        tty: false,
        timeoutMs: 200,
      });
      const outcome = errorCodeOf(slowStream.exitCode);
      await collect(slowStream.output);
      expect(await outcome).toBe("Timeout");
    });

    test("without stdinOnce, the end of the input detaches after the response, and the container's input stays open", async () => {
      const { id } = await startPod({ command: fixture.commands.copiesStdin, stdin: true });
      const stream = await fixture.runtime.attach(id, { stdin: true, tty: false });
      await stream.writeStdin(new TextEncoder().encode("aboard"));
      stream.endStdin();
      expect(decode(await Array.fromAsync(stream.output), "stdout")).toBe("aboard");
      expect(await stream.exitCode).toBeUndefined();
      const other = await fixture.runtime.attach(id, { stdin: true, tty: false });
      await other.writeStdin(new TextEncoder().encode("again"));
      const { value } = await other.output[Symbol.asyncIterator]().next();
      expect(decode(value ? [value] : [], "stdout")).toBe("again");
      stream.close();
      other.close();
      const { containers } = await fixture.runtime.list();
      expect(containers[0]?.state).toBe("running");
    });

    test("attach rejects an exited container, because its stream would never end", async () => {
      const { id } = await startPod({ command: fixture.commands.printAndExit("here", "there", 0) });
      await waitForContainer(id, (container) => container.state === "exited");
      expect(await errorCodeOf(fixture.runtime.attach(id, { stdin: true, tty: false }))).toBe("InvalidArgument");
    });

    test("another cluster on the same Docker daemon does not list this cluster's containers", async () => {
      const { sandboxId } = await startPod();
      expect(await fixture.otherClusterRuntime.list()).toEqual({ sandboxes: [], containers: [] });
      expect((await fixture.runtime.list()).sandboxes.map(({ id }) => id)).toEqual([sandboxId]);
    });
  });
}
