import { expect, test } from "bun:test";
import type { CommandRunner } from "../../../env/command_runner.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { blobPathOf, classicFiles, digestOf, ociFiles, tarOf } from "../../../lib/images/archive.test_support.ts";
import { countCommonLayers } from "../../../lib/images/layers.ts";
import { readTar } from "../../../lib/tar.ts";
import { type CliTestOptions, type Responder, wherry } from "../../cluster.test_support.ts";
import { fakeApiServer } from "../../compose/fake_api_server.test_support.ts";
import { progressText } from "../../images/progress.ts";
import { unusedImages } from "../../images/unused.ts";
import { sshReadyLine } from "../../ssh.ts";

const bytes = (text: string) => new TextEncoder().encode(text);

/** A `docker save` archive of an image with two layers. */
const savedArchive = (architecture = "amd64") => tarOf(classicFiles("shop:2", architecture, ["low", "top"]));
const dockerInfo = (ID: string, Architecture = "x86_64", driver = "extfs") =>
  JSON.stringify({ ID, Architecture, DriverStatus: [["driver-type", driver]] });
const containerdInfo = dockerInfo("node", "x86_64", "io.containerd.snapshotter.v1");

interface StartedCommand {
  readonly line: string;
  readonly files: string[];
}

/** The command that follows the script for sudo, without its quotes. */
const remoteLineOf = (args: readonly string[]) =>
  args.at(-1)?.split("' sh '")[1]?.slice(0, -1).replaceAll("'\\''", "'");

/**
 * Fakes two Docker daemons. The local daemon has the image shop:2. The node's daemon, reached over SSH, has only the
 * base layer of that image.
 */
function fakeDockers(overrides: readonly (readonly [RegExp, string | Uint8Array])[] = []) {
  const started: StartedCommand[] = [];
  const image = (layers: readonly string[]) => [
    {
      Id: layers.join(),
      RepoTags: ["shop:2", "shop:latest"],
      Architecture: "amd64",
      RootFS: { Layers: layers.map(digestOf) },
    },
  ];
  const outputs: readonly (readonly [RegExp, string | Uint8Array])[] = [
    ...overrides,
    [/^ssh .*images endpoint/, ""],
    [/^ssh .*'info'/, dockerInfo("node")],
    [/^docker info/, dockerInfo("laptop")],
    [/^docker image inspect -- shop/, JSON.stringify(image(["low", "top"]))],
    [/^docker image save/, savedArchive()],
    [/^ssh .*image' 'ls'/, "sha256:a\n"],
    [/^ssh .*image' 'inspect' 'sha256:a'/, JSON.stringify(image(["low", "other"]))],
    [/^ssh .*image' 'load'/, "Loaded image: shop:2\n"],
    [/^ssh .*wherry kubeconfig .*caFingerprint/, '192.0.2.200 40000 192.0.2.11 22\n{"outcome":"OtherCluster"}\n'],
    [/^ssh .*wherry kubeconfig/, `192.0.2.200 40000 192.0.2.11 22\n${loginAnswer}\n`],
  ];
  const commandRunner: CommandRunner = {
    start(program, args, input) {
      const line = program === "ssh" ? `ssh -- ${args.at(-2)} ${remoteLineOf(args)}` : [program, ...args].join(" ");
      const files: string[] = [];
      started.push({ line, files });
      const output = outputs.find(([pattern]) => pattern.test(line))?.[1];
      const reading = (async () => {
        if (input !== undefined) for await (const { path } of readTar(input)) files.push(path);
      })();
      return {
        output: (async function* () {
          if (program === "ssh") yield bytes(`${sshReadyLine}\n`);
          await reading;
          if (output !== undefined) yield typeof output === "string" ? bytes(output) : output;
        })(),
        exited: Promise.resolve(output === undefined ? { code: 1, stderr: "No such image" } : { code: 0, stderr: "" }),
      };
    },
  };
  return { started, commandRunner };
}

const accountId = "a".repeat(48);
const ownerToken = (letter: string) => `wherry-owner_${accountId}.${letter.repeat(32)}`;
const loginAnswer = JSON.stringify({
  outcome: "LoggedIn",
  server: "https://127.0.0.1:6443",
  caData: "QQ==",
  login: { accountId, name: "me@laptop", token: ownerToken("n"), isNew: true },
});
const userKubeconfig = `
current-context: work
contexts: [{name: work, context: {cluster: work, user: work, namespace: mine}}]
clusters: [{name: work, cluster: {server: "https://work"}}]
users: [{name: work, user: {token: w}}]
`;
/** A kubeconfig as `wherry connect` writes it, with the server's SSH address in a context extension. */
const connectedKubeconfig = `
current-context: boat
contexts: [{name: boat, context: {cluster: boat, user: boat, extensions: [{name: wherry.io/ssh, extension: {target: root@boat}}]}}]
clusters: [{name: boat, cluster: {server: "https://192.0.2.11:6443"}}]
users: [{name: boat, user: {token: t}}]
`;
const environment = { HOME: "/home/me" };
const files = { "/home/me/.kube/config": userKubeconfig };

test("connect adds a context with the server's SSH address, and keeps the existing contexts", async () => {
  const { commandRunner } = fakeDockers();
  const { writtenFiles: savedFiles, err } = await wherry(["connect", "root@boat"], {
    commandRunner,
    environment,
    files,
  });
  const text = savedFiles["/home/me/.kube/config"] ?? "";
  expect(text).toContain("current-context: boat\n");
  for (const line of ["server: https://work\n", "namespace: mine\n", "token: w\n"]) expect(text).toContain(line);
  expect(text).toContain("server: https://192.0.2.11:6443\n");
  expect(text).toContain("target: root@boat\n");
  // The fake cluster returns 404 for /version, so the connection check fails.
  expect(err).toContain("cannot reach https://192.0.2.11:6443 from this host");
  const nameConflict = await wherry(["connect", "root@boat", "--name", "work"], {
    commandRunner,
    environment,
    files,
  });
  expect(nameConflict).toMatchObject({
    code: 2,
    err: expect.stringContaining('already has a different cluster named "work"'),
  });
  expect((await wherry(["connect", "--", "-oProxyCommand=x"], { commandRunner, environment })).code).toBe(2);
});

test("connect names the account that the kubeconfig has, and gives all of its entries the new secret", async () => {
  const { commandRunner, started } = fakeDockers();
  const kubeconfig = userKubeconfig.replace("token: w", `token: ${ownerToken("o")}`);
  const options = { commandRunner, environment, files: { "/home/me/.kube/config": kubeconfig } };
  const { writtenFiles } = await wherry(["connect", "root@boat"], options);
  expect(started[0]?.line).toContain(`"accountIds":["${accountId}"]`);
  expect(started[0]?.line).not.toContain(ownerToken("o"));
  expect(writtenFiles["/home/me/.kube/config"]?.match(/wherry-owner_\S+/g)).toEqual([ownerToken("n"), ownerToken("n")]);
});

test("without a quorum, connect changes nothing, and says to work on the server", async () => {
  const answer = JSON.stringify({ outcome: "Unavailable", problem: "quorum lost" });
  const { commandRunner } = fakeDockers([[/^ssh/, `192.0.2.200 40000 192.0.2.11 22\n${answer}\n`]]);
  const result = await wherry(["connect", "root@boat", "--name", "work"], { commandRunner, environment, files });
  expect(result).toMatchObject({
    code: 1,
    err: expect.stringMatching(/work on the server.*existing login .* is kept/),
  });
  expect(result.writtenFiles["/home/me/.kube/config"]).toBeUndefined();
});

test("push sends a node only the layers that it lacks", async () => {
  const { started, commandRunner } = fakeDockers();
  const { code, out } = await wherry(["push", "shop:2", "--to", "root@boat"], { commandRunner });
  expect([code, out]).toEqual([0, expect.stringMatching(/^shop:2 is on root@boat: 1 of 2 layers sent, 0\.0 MB in /)]);
  const load = started.find(({ line }) => line.includes("'load'"));
  expect(load?.files).toEqual(["top/layer.tar", "c.json", "manifest.json"]);
  expect(await wherry(["push", "gone:1", "--to", "root@boat"], { commandRunner })).toMatchObject({
    code: 1,
    err: expect.stringContaining("image gone:1 not found"),
  });
});

test.each([
  ["already has that layer", `${blobPathOf("low")}\n${blobPathOf("top")}\n`, [false]],
  ["has that layer with a different compression", `${blobPathOf("top")}\n`, [false, true]],
])(
  "push resends the base layer only if the node cannot reuse it (the node's containerd %s)",
  async (_, listing, includesBaseLayerByAttempt) => {
    const { started, commandRunner } = fakeDockers([
      [/^docker image save/, tarOf(ociFiles("shop:2", { amd64: ["low", "top"] }))],
      [/^ssh .*'info'/, containerdInfo],
      [/^ssh .*tar -tf/, listing],
    ]);
    expect(await wherry(["push", "shop:2", "--to", "root@boat"], { commandRunner })).toMatchObject({
      code: 0,
    });
    const loads = started.filter(({ line }) => line.includes("'load'"));
    expect(loads.map(({ files }) => files.includes(blobPathOf("low")))).toEqual(includesBaseLayerByAttempt);
  },
);

const push = (commandRunner: CommandRunner, name = "shop:2") =>
  wherry(["push", name, "--to", "root@boat"], { commandRunner });
const linesWith = (started: readonly StartedCommand[], text: string) =>
  started.map(({ line }) => line).filter((line) => line.includes(text));

test("push sends only the latest tag if the image name has no tag", async () => {
  const { started, commandRunner } = fakeDockers();
  expect(await push(commandRunner, "shop")).toMatchObject({ code: 0 });
  expect(new Set(linesWith(started, "image save"))).toEqual(new Set(["docker image save shop:latest"]));
});

test.each([
  ["is built for linux/arm64, but the node's architecture is linux/amd64", savedArchive("arm64")],
  ["lacks 1 of its 2 layers", tarOf(new Map([...classicFiles("shop:2", "amd64", ["low", "top"])].slice(1)))],
])("push loads nothing if the image %s", async (message, archive) => {
  const { started, commandRunner } = fakeDockers([[/^docker image save/, archive]]);
  expect(await push(commandRunner)).toMatchObject({ code: 1, err: expect.stringContaining(message) });
  expect(linesWith(started, "'load'")).toEqual([]);
});

test("push fails, and restores the tag, if Docker cannot unpack the image", async () => {
  const { started, commandRunner } = fakeDockers([
    [/^ssh .*'info'/, containerdInfo],
    [/^ssh .*'inspect' '--' 'shop:2'/, '[{"Id":"sha256:old"}]'],
    [/^ssh .*'load'/, "Loaded image: shop:2\nError unpacking image shop:2: no space left on device\n"],
    [/^ssh .*'tag'/, ""],
  ]);
  expect(await push(commandRunner)).toMatchObject({ code: 1, err: expect.stringContaining("no space left on device") });
  expect(started.at(-1)?.line).toEndWith("'tag' '--' 'sha256:old' 'shop:2'");
});

test("commands over SSH use the Docker endpoint that the node reports", async () => {
  const { started, commandRunner } = fakeDockers([[/images endpoint/, '{"dockerHost":"unix:///srv/docker.sock"}']]);
  expect(await push(commandRunner)).toMatchObject({ code: 0 });
  expect(linesWith(started, "$S docker '--host' 'unix:///srv/docker.sock'")).toEqual(linesWith(started, "$S docker"));
  expect(linesWith(started, "'load'")).toHaveLength(1);
});

test.each([
  ["removes an image that the node can pull again", true, ["gone:1"], 0, ["'rm' '--' 'gone:1'"]],
  ["keeps an image that the node cannot pull again", false, ["gone:1"], 0, []],
  ["keeps an image that has another tag", true, ["gone:1", "mine:1"], 0, []],
])("prune %s", async (_, isRemovable, RepoTags, code, removals) => {
  const { started, commandRunner } = fakeDockers([
    [/images endpoint/, '{"dockerHost":"unix:///d.sock","nodeName":"n1"}'],
    [/'container' 'ls'|'rm'/, ""],
    [/'inspect' '--' 'sha256:g'/, JSON.stringify([{ Id: "sha256:g", RepoTags }])],
  ]);
  const images = [{ id: "sha256:g", names: ["gone:1"], sizeBytes: 1, isRemovable }];
  const respond: Responder = ({ path }) => (path.startsWith("/api/v1/nodes/n1/proxy/") ? images : { items: [] });
  expect(await wherry(["images", "prune", "--yes", "--to", "boat"], { commandRunner, respond })).toMatchObject({
    code,
  });
  expect(linesWith(started, "'rm'").map((line) => line.slice(line.indexOf("'rm'")))).toEqual(removals);
});

test("push copies to every ready node, using the SSH user saved by wherry connect", async () => {
  const { started, commandRunner } = fakeDockers();
  const node = (name: string, address: string, ready: string) => ({
    metadata: { name },
    status: { addresses: [{ type: "InternalIP", address }], conditions: [{ type: "Ready", status: ready }] },
  });
  const nodes = [node("a", "192.0.2.11", "True"), node("b", "192.0.2.12", "True"), node("c", "192.0.2.13", "Unknown")];
  const respond: Responder = () => ({ items: nodes });
  const { out, err } = await wherry(["push", "shop:2"], {
    commandRunner,
    respond,
    environment,
    files: { "/home/me/.kube/config": connectedKubeconfig },
  });
  expect(out.match(/^shop:2 is on \w+/gm)).toEqual(["shop:2 is on a", "shop:2 is on b"]);
  expect(err).toStartWith("warning: skipping c because it is not ready");
  const servers = started.flatMap(({ line }) => /^ssh -- (\S+)/.exec(line)?.[1] ?? []);
  expect([...new Set(servers)]).toEqual(["root@boat", "root@192.0.2.12"]);
});

test("only a command that needs the node's Docker asks for sudo's password", async () => {
  const commandRunner: CommandRunner = {
    start: () => ({
      output: (async function* () {
        yield bytes("wherry-needs-password\n");
      })(),
      exited: Promise.resolve({ code: 1, stderr: "" }),
    }),
  };
  const compose = "name: shop\nservices: {web: {image: 'shop:2'}}";
  const options = {
    ...fakeApiServer({ "/api/v1/nodes/n1": { metadata: { name: "n1" } } }),
    commandRunner,
    environment,
    terminal: true,
    maxTimerMs: 60_000,
    files: { "/home/me/.kube/config": connectedKubeconfig, "/home/me/compose.yaml": compose },
  };
  const up = await wherry(["compose", "up", "--detach", "--dry-run"], options);
  expect(up).toMatchObject({ code: 0, err: expect.not.stringContaining("Password for sudo") });
  expect((await wherry(["push", "shop:2"], options)).err).toContain("Password for sudo");
});

test("a layer matches only if all layers below it match", () => {
  expect(
    countCommonLayers(
      ["a", "b", "c"],
      [
        ["a", "c"],
        ["b", "c"],
        ["a", "b"],
      ],
    ),
  ).toBe(2);
  expect(countCommonLayers(["a"], [])).toBe(0);
  expect(countCommonLayers(["a"], [["a", "b"]])).toBe(1);
});

test("progress shows the amount sent, the rate and the remaining time", () => {
  expect(progressText("n1", 45e6, 120e6, 4000)).toBe("n1: 45.0 of 120.0 MB, 11.3 MB/s, 7 s left");
  expect(progressText("n1", 0, 120e6, 0)).toBe("n1: 0.0 of 120.0 MB");
});

test("keeps images that are in use or cannot be pulled again", () => {
  const image = (id: string, tag: string, isRemovable = true) => ({ id, sizeBytes: 1, names: [tag], isRemovable });
  const images = [image("a", "runs:1"), image("b", "nginx:latest"), image("c", "built:1", false), image("d", "old:1")];
  const unused = unusedImages(images, { ids: new Set(["a"]), names: ["docker.io/library/nginx"] });
  expect(unused.map(({ id }) => id)).toEqual(["d"]);
});

test("images list shows each image's nodes and container count", async () => {
  const status = { images: [{ names: ["shop@sha256:x", "shop:2"], sizeBytes: 12_300_000 }] };
  const respond: Responder = ({ path }) => {
    if (path.startsWith("/api/v1/nodes")) return { items: ["a", "b"].map((name) => ({ metadata: { name }, status })) };
    return { items: [{ metadata: { name: "p" }, spec: { containers: [{ name: "c", image: "shop:2" }] } }] };
  };
  const options: CliTestOptions = { respond };
  expect((await wherry(["images", "list"], options)).out).toBe(
    "IMAGE    SIZE      NODES   CONTAINERS\nshop:2   12.3 MB   a,b     1\n",
  );
});

test("apply --build builds and pushes images, and restarts outdated pods", async () => {
  const { commandRunner } = fakeDockers();
  const executedCommands: string[] = [];
  const hostInspector = {
    inspect: () => Promise.reject(new Error("no host in this test")),
    run: async (line: string) => {
      executedCommands.push(line);
      return 0;
    },
  };
  const { respond } = fakeApiServer({ "/api/v1/nodes/n1": { metadata: { name: "n1" } } });
  const compose = "name: shop\nservices: {web: {image: 'shop:2', build: {context: app, args: {A: b c}}}}";
  await wherry(["apply", "-f", "compose.yaml"], { respond, files: { "/home/me/compose.yaml": compose } });
  const { code, requests } = await wherry(["apply", "-f", "compose.yaml", "--build"], {
    commandRunner,
    hostInspector,
    respond,
    environment,
    files: { "/home/me/.kube/config": connectedKubeconfig, "/home/me/compose.yaml": compose },
  });
  expect(code).toBe(0);
  expect(executedCommands).toEqual([
    "BUILDX_NO_DEFAULT_ATTESTATIONS=1 'docker' 'build' '--tag' 'shop:2' '--build-arg' 'A=b c' '/home/me/app'",
  ]);
  const patches = requests.filter(({ method }) => method === "PATCH").map(({ body }) => JSON.stringify(body));
  expect(patches.at(-1)).toContain("kubectl.kubernetes.io/restartedAt");
});

test.each([
  [{}, ["linux/amd64"]],
  [{ DOCKER_DEFAULT_PLATFORM: "linux/386" }, []],
])("builds for the node's platform unless DOCKER_DEFAULT_PLATFORM is set: %j", async (extraEnvironment, expected) => {
  const platforms: string[] = [];
  const run = async (line: string) => {
    platforms.push(...(/'--platform' '(\S+)'/.exec(line)?.slice(1) ?? []));
    return 0;
  };
  const compose = "name: shop\nservices: {web: {image: 'shop:2', build: app}}";
  const { code } = await wherry(["apply", "-f", "compose.yaml", "--build"], {
    commandRunner: fakeDockers([[/^docker info/, dockerInfo("laptop", "aarch64")]]).commandRunner,
    hostInspector: { inspect: () => Promise.reject(new Error("no host in this test")), run },
    respond: fakeApiServer({ "/api/v1/nodes/n1": { metadata: { name: "n1" } } }).respond,
    environment: { ...environment, ...extraEnvironment },
    files: { "/home/me/.kube/config": connectedKubeconfig, "/home/me/compose.yaml": compose },
  });
  expect([code, platforms]).toEqual([0, expected]);
});

/** Runs `compose build` on a laptop with Docker. The cluster responds to a build request with `response`. */
async function composeBuild(service: object, response: Response | undefined, ...flags: string[]) {
  const dockerBuilds: string[] = [];
  const rejectUnexpectedCall = () => Promise.reject(new Error("not used in this test"));
  const run = async (line: string) => {
    dockerBuilds.push(line);
    return 0;
  };
  const { respond } = fakeApiServer({ "/api/v1/nodes/n1": { metadata: { name: "n1" } } });
  const image = { Id: "web", RepoTags: ["shop-web:latest"], Architecture: "amd64", RootFS: { Layers: [] } };
  const web = { build: { dockerfile_inline: "FROM base" }, ...service };
  const { code, err } = await wherry(["compose", "build", ...flags], {
    commandRunner: fakeDockers([
      [/version'?$/, ""],
      [/inspect.*shop-web/, JSON.stringify([image])],
    ]).commandRunner,
    hostInspector: { inspect: rejectUnexpectedCall, run },
    localFiles: {
      write: rejectUnexpectedCall,
      link: rejectUnexpectedCall,
      removeLink: rejectUnexpectedCall,
      makeDirectory: rejectUnexpectedCall,
      kindOf: async () => "directory",
      async *walk() {},
    },
    respond: (request) => (request.path.startsWith("/wherry/v1/builds") ? response : respond(request)),
    maxTimerMs: 1000,
    environment,
    files: {
      "/home/me/.kube/config": connectedKubeconfig,
      "/home/me/compose.yaml": JSON.stringify({ name: "shop", services: { web } }),
    },
  });
  return { code, err, dockerBuilds };
}

const failedBuild = (reason: string) =>
  new Response(`${JSON.stringify({ type: "done", outcome: { failure: { reason, message: reason } } })}\n`);

test.each([
  ["NoNode", {}, failedBuild("NoNode")],
  ["BaseImageUnavailable", {}, failedBuild("BaseImageUnavailable")],
  ["access denied", {}, Response.json(new StatusError(403, "Forbidden", "access denied").toStatus(), { status: 403 })],
  ["only Docker can set that tag", { image: "shop:2" }, undefined],
  ["is a URL", { build: "https://git.example.com/shop.git" }, undefined],
])("compose build falls back to the local Docker, and prints the reason: %s", async (reason, service, response) => {
  expect(await composeBuild(service, response, "--no-cache")).toEqual({
    code: 0,
    err: expect.stringMatching(new RegExp(`note: the local Docker builds.*${reason}`)),
    dockerBuilds: [expect.stringContaining("'--no-cache'")],
  });
});

test.each([
  ["OutOfMemory", []],
  ["StepFailed", []],
  ["NoNode", ["--builder=cluster"]],
])("compose build does not fall back to the local Docker after the failure %s (flags: %j)", async (reason, flags) => {
  const result = await composeBuild({}, failedBuild(reason), ...flags);
  expect(result).toEqual({ code: 1, err: expect.stringContaining(`cannot build web: ${reason}`), dockerBuilds: [] });
});
