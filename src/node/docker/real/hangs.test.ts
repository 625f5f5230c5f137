import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtemp, rm } from "node:fs/promises";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Log } from "../../../env/log.ts";
import { realClock } from "../../../env/real/clock.ts";
import { createDockerRuntime } from "./runtime.ts";

const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };

/** A fake Docker daemon whose responses the tests control. */
let daemon: Server;
/** Returns the response body for a request, or undefined to make the request hang. */
let respond: (request: IncomingMessage) => unknown;
let apiVersion: string;
let directory: string;
const requests: string[] = [];

beforeEach(async () => {
  requests.length = 0;
  apiVersion = "1.47";
  directory = await mkdtemp(join(tmpdir(), "wherry-engine-"));
  daemon = createServer((request: IncomingMessage, response: ServerResponse) => {
    const path = (request.url ?? "").split("?")[0]?.replace(/^\/v1\.\d+/, "") ?? "";
    requests.push(`${request.method} ${path}`);
    const body = path === "/version" ? { Version: "28", ApiVersion: apiVersion, Arch: "amd64" } : respond(request);
    if (body === undefined) return;
    response.writeHead(200, { "content-type": "application/json" });
    response.end(JSON.stringify(body));
  });
  daemon.on("upgrade", (_request, socket) => {
    socket.write(
      "HTTP/1.1 101 UPGRADED\r\nContent-Type: application/vnd.docker.raw-stream\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n",
    );
  });
  await new Promise<void>((resolve) => daemon.listen(join(directory, "engine.sock"), resolve));
});
afterEach(async () => {
  daemon.closeAllConnections();
  daemon.close();
  await rm(directory, { recursive: true, force: true });
});

const createRuntime = () =>
  createDockerRuntime({
    dockerHost: `unix://${join(directory, "engine.sock")}`,
    clusterUid: "cluster",
    clock: realClock,
    log: silentLog,
  });

const inspectResponse = (id: string) => ({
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

test("an exec is no longer polled after its client closes the stream", async () => {
  let polls = 0;
  respond = ({ url = "" }) => {
    if (url.includes("/exec/e/json")) {
      polls++;
      return { Running: true, ExitCode: null, Pid: 1 };
    }
    return { Id: "e" };
  };
  const stream = await createRuntime().exec("c", { command: ["sleep", "infinity"], stdin: false, tty: false });
  stream.close();
  expect(await stream.exitCode).toBeUndefined();
  expect(polls).toBeLessThan(3);
});

test("if a container's start hangs, only the first list call is delayed, and the container is listed as created", async () => {
  const podLabels = { "io.kubernetes.pod.uid": "p", "io.kubernetes.container.name": "web", "io.wherry.attempt": "2" };
  respond = ({ url = "" }) => {
    if (url.includes("/containers/json"))
      return [
        { Id: "good", State: "running" },
        {
          Id: "stuck",
          State: "created",
          Created: 1_767_225_600,
          Image: "nginx",
          ImageID: "sha256:1",
          Labels: podLabels,
        },
      ];
    return url.includes("/containers/good/json") ? inspectResponse("good") : undefined;
  };
  const dockerClient = createRuntime();
  for (let round = 0; round < 3; round++) {
    const { containers } = await dockerClient.list();
    expect(containers.map(({ id, state }) => `${id} ${state}`)).toEqual(["good running", "stuck created"]);
    expect(containers[1]).toMatchObject({
      name: "web",
      attempt: 2,
      imageId: "sha256:1",
      createdAtMs: 1_767_225_600_000,
    });
  }
  expect(requests.filter((request) => request.includes("/containers/stuck/json")).length).toBe(1);
});

test("an image's source repositories are read with the newest API version that Docker supports", async () => {
  const image = {
    RepoTags: ["app:latest"],
    RepoDigests: ["app@sha256:2"],
    Id: "sha256:2",
    Size: 1,
    Architecture: "amd64",
  };
  // Imitate Docker, which reports where an image came from only in API 1.53 or later. The fake also returns an empty
  // `Config` for those versions, because Docker has omitted unset fields since API 1.52.
  const imageResponder = (originFields: object) => (request: IncomingMessage) =>
    Number(/^\/v1\.(\d+)\//.exec(request.url ?? "")?.[1]) >= 53 ? { ...image, Config: {}, ...originFields } : image;
  apiVersion = "1.55";
  respond = imageResponder({ Identity: { Build: [{ Ref: "b" }] } });
  const sources = async () => (await createRuntime().imageStatus("app"))?.sources;
  expect(await sources()).toEqual([]);
  respond = imageResponder({ Identity: { Pull: [{ Repository: "docker.io/library/app" }] } });
  expect(await sources()).toEqual(["docker.io/library/app"]);
  respond = imageResponder({ Descriptor: { digest: "sha256:2" } });
  expect(await sources()).toEqual([]);
  // An image ID that differs from the manifest digest indicates Docker's classic image store. In that store, only
  // pulled images have RepoDigests, so RepoDigests shows where the image came from.
  respond = imageResponder({ Id: "sha256:1" });
  expect(await sources()).toEqual(["app"]);
  apiVersion = "1.47";
  expect(await sources()).toBeUndefined();
});

test("SELinux options are accepted whether or not Docker has SELinux", async () => {
  let SecurityOptions = ["name=seccomp,profile=default"];
  const info = { ServerVersion: "28", OperatingSystem: "", KernelVersion: "" };
  respond = ({ url = "" }) => (url.includes("/info") ? { ...info, SecurityOptions } : inspectResponse("created"));
  const create = (...seLinuxLabel: string[]) =>
    createRuntime().createContainer("sandbox", {
      pod: { namespace: "n", name: "p", uid: "u" },
      name: "c",
      attempt: 0,
      image: "nginx",
      labels: {},
      env: [],
      mounts: [],
      stdin: false,
      stdinOnce: false,
      tty: false,
      resources: { oomScoreAdjust: 0 },
      security: {
        privileged: false,
        readOnlyRootFilesystem: false,
        noNewPrivileges: false,
        supplementalGroups: [],
        addCapabilities: [],
        dropCapabilities: [],
        seccompProfile: "default",
        seLinuxLabel,
      },
    });
  expect((await createRuntime().version()).hasSeLinux).toBe(false);
  for (const label of [[], ["level:s0:c1,c2"], ["user:system_u", "type:spc_t", "level:s0"]])
    expect(await create(...label)).toBe("created");
  SecurityOptions = ["name=selinux"];
  expect((await createRuntime().version()).hasSeLinux).toBe(true);
  expect(await create("level:s0:c1,c2")).toBe("created");
});

test("an old Docker version is rejected until it is upgraded", async () => {
  apiVersion = "1.40";
  respond = () => [];
  const docker = createRuntime();
  await expect(docker.list()).rejects.toThrow(/is too old: Wherry requires 20\.10 or later\. Upgrade Docker/);
  expect(requests).toEqual(["GET /version"]);
  apiVersion = "1.41";
  expect(await docker.list()).toEqual({ sandboxes: [], containers: [] });
});

test("a writable layer's size is requested from Docker if the layer's directory is unknown", async () => {
  let size: object = { SizeRw: 4096 };
  respond = ({ url }) => ({ State: { Pid: 0 }, GraphDriver: { Data: null }, ...(url?.includes("size=") && size) });
  expect(await createRuntime().writableLayer("c")).toEqual({ bytes: 4096 });
  size = { SizeRw: -1 };
  await expect(createRuntime().writableLayer("c")).rejects.toThrow("Docker does not report the size");
});
