import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtemp, rm } from "node:fs/promises";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Log } from "../../../env/log.ts";
import { realClock } from "../../../env/real/clock.ts";
import { createDockerRuntime } from "./runtime.ts";

const silent: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silent };

/** A fake Docker daemon whose responses the tests control. */
let engine: Server;
let answer: (request: IncomingMessage) => unknown;
let offered: string;
let directory: string;
const asked: string[] = [];

beforeEach(async () => {
  asked.length = 0;
  offered = "1.47";
  directory = await mkdtemp(join(tmpdir(), "wherry-engine-"));
  engine = createServer((request: IncomingMessage, response: ServerResponse) => {
    const path = (request.url ?? "").split("?")[0]?.replace(/^\/v1\.\d+/, "") ?? "";
    asked.push(`${request.method} ${path}`);
    const body = path === "/version" ? { Version: "28", ApiVersion: offered, Arch: "amd64" } : answer(request);
    if (body === undefined) return;
    response.writeHead(200, { "content-type": "application/json" });
    response.end(JSON.stringify(body));
  });
  engine.on("upgrade", (_request, socket) => {
    socket.write(
      "HTTP/1.1 101 UPGRADED\r\nContent-Type: application/vnd.docker.raw-stream\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n",
    );
  });
  await new Promise<void>((resolve) => engine.listen(join(directory, "engine.sock"), resolve));
});
afterEach(async () => {
  engine.closeAllConnections();
  engine.close();
  await rm(directory, { recursive: true, force: true });
});

const runtime = () =>
  createDockerRuntime({
    dockerHost: `unix://${join(directory, "engine.sock")}`,
    clusterUid: "cluster",
    clock: realClock,
    log: silent,
  });

const inspected = (id: string) => ({
  Id: id,
  Created: "2026-01-01T00:00:00Z",
  Image: "sha256:1",
  Name: `/${id}`,
  State: {
    Status: "running",
    Pid: 1,
    ExitCode: 0,
    StartedAt: "2026-01-01T00:00:00Z",
    FinishedAt: "0001-01-01T00:00:00Z",
  },
  Config: {
    Image: "nginx",
    Tty: false,
    Labels: { "io.kubernetes.pod.uid": id, "io.kubernetes.container.name": "web" },
  },
  HostConfig: {},
});

test("an exec that its client has left is not asked about for ever", async () => {
  let questions = 0;
  answer = ({ url = "" }) => {
    if (url.includes("/exec/e/json")) {
      questions++;
      return { Running: true, ExitCode: null, Pid: 1 };
    }
    return { Id: "e" };
  };
  const stream = await runtime().exec("c", { command: ["sleep", "infinity"], stdin: false, tty: false });
  stream.close();
  expect(await stream.exitCode).toBeUndefined();
  expect(questions).toBeLessThan(3);
});

test("a container whose start hangs keeps no list waiting twice, and is in each as one that was created", async () => {
  const own = { "io.kubernetes.pod.uid": "p", "io.kubernetes.container.name": "web", "io.wherry.attempt": "2" };
  answer = ({ url = "" }) => {
    if (url.includes("/containers/json"))
      return [
        { Id: "good", State: "running" },
        { Id: "stuck", State: "created", Created: 1_767_225_600, Image: "nginx", ImageID: "sha256:1", Labels: own },
      ];
    return url.includes("/containers/good/json") ? inspected("good") : undefined;
  };
  const dockerClient = runtime();
  for (let turn = 0; turn < 3; turn++) {
    const { containers } = await dockerClient.list();
    expect(containers.map(({ id, state }) => `${id} ${state}`)).toEqual(["good running", "stuck created"]);
    expect(containers[1]).toMatchObject({
      name: "web",
      attempt: 2,
      imageId: "sha256:1",
      createdAtMs: 1_767_225_600_000,
    });
  }
  expect(asked.filter((request) => request.includes("/containers/stuck/json")).length).toBe(1);
});

test("an Engine that says where an image came from is asked so that it says it", async () => {
  const digest = { RepoTags: ["app:latest"], RepoDigests: ["app@sha256:2"], Id: "sha256:2", Size: 1 };
  // Like Docker, omit the fields that an older API version does not have. Since 1.52, unset fields are omitted too.
  const identity = (origin: object) => (request: IncomingMessage) =>
    Number(/^\/v1\.(\d+)\//.exec(request.url ?? "")?.[1]) >= 53 ? { ...digest, Config: {}, ...origin } : digest;
  offered = "1.55";
  answer = identity({ Identity: { Build: [{ Ref: "b" }] } });
  const sources = async () => (await runtime().imageStatus("app"))?.sources;
  expect(await sources()).toEqual([]);
  answer = identity({ Identity: { Pull: [{ Repository: "docker.io/library/app" }] } });
  expect(await sources()).toEqual(["docker.io/library/app"]);
  answer = identity({ Descriptor: { digest: "sha256:2" } });
  expect(await sources()).toEqual([]);
  // In the classic store the ID is not the manifest's digest, and only pulled images have a digest.
  answer = identity({ Id: "sha256:1" });
  expect(await sources()).toEqual(["app"]);
  offered = "1.47";
  expect(await sources()).toBeUndefined();
});

test("SELinux options are carried out, and refused by an Engine without it unless they only ask not to be confined", async () => {
  let SecurityOptions = ["name=seccomp,profile=default"];
  const info = { ServerVersion: "28", OperatingSystem: "", KernelVersion: "" };
  answer = ({ url = "" }) => (url.includes("/info") ? { ...info, SecurityOptions } : inspected("made"));
  const create = (...seLinuxLabel: string[]) =>
    runtime().createContainer("sandbox", {
      ...{ pod: { namespace: "n", name: "p", uid: "u" }, name: "c", attempt: 0, image: "nginx", labels: {} },
      ...{ env: [], mounts: [], stdin: false, stdinOnce: false, tty: false, resources: { oomScoreAdjust: 0 } },
      security: {
        ...{ privileged: false, readOnlyRootFilesystem: false, noNewPrivileges: false },
        ...{ supplementalGroups: [], addCapabilities: [], dropCapabilities: [] },
        seccompProfile: "default",
        seLinuxLabel,
      },
    });
  await expect(create("level:s0:c1,c2")).rejects.toThrow(/\(level:s0:c1,c2\) cannot be enforced.*selinux-enabled/);
  await expect(create("type:container_t")).rejects.toMatchObject({ code: "InvalidArgument" });
  expect(asked).not.toContain("POST /containers/create");
  for (const label of [[], ["level:s0"], ["user:system_u", "type:spc_t", "level:s0"]])
    expect(await create(...label)).toBe("made");
  SecurityOptions = ["name=selinux"];
  expect(await create("level:s0:c1,c2")).toBe("made");
});

test("a Docker that is too old is rejected before any other request, and accepted after its upgrade", async () => {
  offered = "1.40";
  answer = () => [];
  const docker = runtime();
  await expect(docker.list()).rejects.toThrow(/is too old: Wherry requires 20\.10 or later\. Upgrade Docker/);
  expect(asked).toEqual(["GET /version"]);
  offered = "1.41";
  expect(await docker.list()).toEqual({ sandboxes: [], containers: [] });
});

test("a layer whose directory is unknown is measured by Docker, and is never taken for empty", async () => {
  let size: object = { SizeRw: 4096 };
  answer = ({ url }) => ({ State: { Pid: 0 }, GraphDriver: { Data: null }, ...(url?.includes("size=") && size) });
  expect(await runtime().writableLayer("c")).toEqual({ bytes: 4096 });
  size = { SizeRw: -1 };
  await expect(runtime().writableLayer("c")).rejects.toThrow("Docker does not report the size");
});
