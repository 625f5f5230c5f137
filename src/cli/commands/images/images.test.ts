import { expect, test } from "bun:test";
import type { CommandRunner } from "../../../env/command_runner.ts";
import { readTar, tarEnd, tarHeader, tarPadding } from "../../../lib/tar.ts";
import { type Answer, type Situation, wherry } from "../../cluster.test_support.ts";
import { storedObjects } from "../../compose/stored_objects.test_support.ts";
import { commonLayers } from "../../images/layers.ts";
import { progressText } from "../../images/progress.ts";
import { unusedImages } from "../../images/unused.ts";

const bytes = (text: string) => new TextEncoder().encode(text);

/** What `docker save` writes of an image of two layers. */
function saved([low, top]: readonly [string, string] = ["low/layer.tar", "top/layer.tar"]): Uint8Array {
  const file = (path: string, content: string) => {
    const header = tarHeader({ path, type: "file", mode: 0o644, size: content.length });
    return [header, bytes(content), tarPadding(content.length)];
  };
  const manifest = JSON.stringify([{ Config: "c.json", RepoTags: ["shop:2"], Layers: [low, top] }]);
  const files = [
    [low, "low"],
    [top, "top"],
    ["c.json", "{}"],
    ["manifest.json", manifest],
  ] as const;
  return Buffer.concat([...files.flatMap(([path, content]) => file(path, content)), tarEnd]);
}

interface Started {
  readonly line: string;
  readonly files: string[];
}

/** This machine's Docker with the image shop:2, and by ssh that of a node which has its lower layer. */
function machines(overrides: readonly (readonly [RegExp, string | Uint8Array])[] = []) {
  const started: Started[] = [];
  const image = (layers: readonly string[]) => [
    { Id: layers.join(), Architecture: "amd64", RootFS: { Layers: layers } },
  ];
  const answers: readonly (readonly [RegExp, string | Uint8Array])[] = [
    ...overrides,
    [/^ssh .*'info'/, '[["Backing Filesystem","extfs"]]'],
    [/^docker image inspect shop:2/, JSON.stringify(image(["low", "top"]))],
    [/^docker image save/, saved()],
    [/^ssh .*image' 'ls'/, "sha256:a\n"],
    [/^ssh .*image' 'inspect'/, JSON.stringify(image(["low", "other"]))],
    [/^ssh .*image' 'load'/, "Loaded image: shop:2\n"],
    [/^ssh .*wherry kubeconfig/, `192.0.2.200 40000 192.0.2.11 22\n${theirs}`],
  ];
  const programs: CommandRunner = {
    start(program, args, input) {
      const line = [program, ...args].join(" ");
      const files: string[] = [];
      started.push({ line, files });
      const answer = answers.find(([pattern]) => pattern.test(line))?.[1];
      const reading = (async () => {
        if (input !== undefined) for await (const { path } of readTar(input)) files.push(path);
      })();
      return {
        output: (async function* () {
          await reading;
          if (answer !== undefined) yield typeof answer === "string" ? bytes(answer) : answer;
        })(),
        ended: Promise.resolve(answer === undefined ? { code: 1, errors: "No such image" } : { code: 0, errors: "" }),
      };
    },
  };
  return { started, programs };
}

const theirs = `
apiVersion: v1
current-context: wherry
contexts: [{name: wherry, context: {cluster: wherry, user: admin}}]
clusters: [{name: wherry, cluster: {server: "https://127.0.0.1:6443", certificate-authority-data: QQ==}}]
users: [{name: admin, user: {token: t}}]
`;
const own = `
current-context: work
contexts: [{name: work, context: {cluster: work, user: work, namespace: mine}}]
clusters: [{name: work, cluster: {server: "https://work"}}]
users: [{name: work, user: {token: w}}]
`;
/** As `connect` has left it. */
const connected = `
current-context: boat
contexts: [{name: boat, context: {cluster: boat, user: boat, extensions: [{name: wherry.io/ssh, extension: {target: root@boat}}]}}]
clusters: [{name: boat, cluster: {server: "https://192.0.2.11:6443"}}]
users: [{name: boat, user: {token: t}}]
`;
const environment = { HOME: "/home/me" };
const files = { "/home/me/.kube/config": own };

test("connect adds a context beside those that are there, at the address by which ssh reached the server", async () => {
  const { programs } = machines();
  const { saved: written, err } = await wherry(["connect", "root@boat"], { programs, environment, files });
  const text = written["/home/me/.kube/config"] ?? "";
  expect(text).toContain("current-context: boat\n");
  for (const kept of ["server: https://work\n", "namespace: mine\n", "token: w\n"]) expect(text).toContain(kept);
  expect(text).toContain("server: https://192.0.2.11:6443\n");
  expect(text).toContain("target: root@boat\n");
  // The file of this test's disk does not change: its old content has no such context.
  expect(err).toContain("cannot reach https://192.0.2.11:6443 from this host");
  const taken = await wherry(["connect", "root@boat", "--name", "work"], { programs, environment, files });
  expect(taken).toMatchObject({
    code: 2,
    err: expect.stringContaining('already has a different cluster named "work"'),
  });
  expect((await wherry(["connect", "--", "-oProxyCommand=x"], { programs, environment })).code).toBe(2);
});

test("push sends a node only the layers that it lacks", async () => {
  const { started, programs } = machines();
  const { code, out } = await wherry(["push", "shop:2", "--to", "root@boat"], { programs });
  expect([code, out]).toEqual([0, expect.stringMatching(/^shop:2 is on root@boat: 1 of 2 layers sent, 0\.0 MB in /)]);
  const load = started.find(({ line }) => line.includes("'load'"));
  expect(load?.files).toEqual(["top/layer.tar", "c.json", "manifest.json"]);
  expect(await wherry(["push", "gone:1", "--to", "root@boat"], { programs })).toMatchObject({
    code: 1,
    err: expect.stringContaining("image gone:1 not found"),
  });
});

test.each([
  ["has the omitted layer", "blobs/low\nblobs/top\n", [false]],
  ["has it only with another compression", "blobs/top\n", [false, true]],
])("push leaves a complete image in a containerd store that %s", async (_, listing, sendsLowerLayer) => {
  const { started, programs } = machines([
    [/^docker image save/, saved(["blobs/low", "blobs/top"])],
    [/^ssh .*'info'/, '[["driver-type","io.containerd.snapshotter.v1"]]'],
    [/^ssh .*tar -tf/, listing],
  ]);
  expect(await wherry(["push", "shop:2", "--to", "root@boat"], { programs })).toMatchObject({ code: 0 });
  const loads = started.filter(({ line }) => line.includes("'load'"));
  expect(loads.map(({ files }) => files.includes("blobs/low"))).toEqual(sendsLowerLayer);
});

test("push goes to every node that is ready, by the user of wherry connect", async () => {
  const { started, programs } = machines();
  const node = (name: string, address: string, ready: string) => ({
    metadata: { name },
    status: { addresses: [{ type: "InternalIP", address }], conditions: [{ type: "Ready", status: ready }] },
  });
  const nodes = [node("a", "192.0.2.11", "True"), node("b", "192.0.2.12", "True"), node("c", "192.0.2.13", "Unknown")];
  const answer: Answer = () => ({ items: nodes });
  const { out, err } = await wherry(["push", "shop:2"], {
    programs,
    answer,
    environment,
    files: { "/home/me/.kube/config": connected },
  });
  expect(out.match(/^shop:2 is on \w+/gm)).toEqual(["shop:2 is on a", "shop:2 is on b"]);
  expect(err).toStartWith("warning: skipping c because it is not ready");
  const servers = started.flatMap(({ line }) => /^ssh -- (\S+)/.exec(line)?.[1] ?? []);
  expect([...new Set(servers)]).toEqual(["root@boat", "root@192.0.2.12"]);
});

test("layers are only the same where those below are too", () => {
  expect(
    commonLayers(
      ["a", "b", "c"],
      [
        ["a", "c"],
        ["b", "c"],
        ["a", "b"],
      ],
    ),
  ).toBe(2);
  expect(commonLayers(["a"], [])).toBe(0);
  expect(commonLayers(["a"], [["a", "b"]])).toBe(1);
});

test("progress has what was sent, the rate and the time that is left", () => {
  expect(progressText("n1", 45e6, 120e6, 4000)).toBe("n1: 45.0 of 120.0 MB, 11.3 MB/s, 7 s left");
  expect(progressText("n1", 0, 120e6, 0)).toBe("n1: 0.0 of 120.0 MB");
});

test("an image that runs, is named by a workload, or that no registry gives again, is in use", () => {
  const image = (Id: string, tag: string, RepoDigests = [`${tag}@sha256:x`]) => ({
    Id,
    Size: 1,
    RepoTags: [tag],
    RepoDigests,
  });
  const images = [image("a", "runs:1"), image("b", "nginx:latest"), image("c", "built:1", []), image("d", "old:1")];
  const unused = unusedImages(images, { ids: new Set(["a"]), names: ["docker.io/library/nginx"] });
  expect(unused.map(({ Id }) => Id)).toEqual(["d"]);
});

test("images list shows where they are and how many containers have them", async () => {
  const status = { images: [{ names: ["shop@sha256:x", "shop:2"], sizeBytes: 12_300_000 }] };
  const answer: Answer = ({ path }) => {
    if (path.startsWith("/api/v1/nodes")) return { items: ["a", "b"].map((name) => ({ metadata: { name }, status })) };
    return { items: [{ metadata: { name: "p" }, spec: { containers: [{ name: "c", image: "shop:2" }] } }] };
  };
  const situation: Situation = { answer };
  expect((await wherry(["images", "list"], situation)).out).toBe(
    "IMAGE    SIZE      NODES   CONTAINERS\nshop:2   12.3 MB   a,b     1\n",
  );
});

test("apply --build builds a compose file's images, brings them to the nodes, and replaces pods that have others", async () => {
  const { programs } = machines();
  const ran: string[] = [];
  const machine = {
    inspect: () => Promise.reject(new Error("no machine here")),
    run: async (line: string) => {
      ran.push(line);
      return 0;
    },
  };
  const { answer } = storedObjects({ "/api/v1/nodes/n1": { metadata: { name: "n1" } } });
  const compose = "name: shop\nservices: {web: {image: 'shop:2', build: {context: app, args: {A: b c}}}}";
  await wherry(["apply", "-f", "compose.yaml"], { answer, files: { "/home/me/compose.yaml": compose } });
  const { code, requests } = await wherry(["apply", "-f", "compose.yaml", "--build"], {
    programs,
    machine,
    answer,
    environment,
    files: { "/home/me/.kube/config": connected, "/home/me/compose.yaml": compose },
  });
  expect(code).toBe(0);
  expect(ran).toEqual(["'docker' 'build' '--tag' 'shop:2' '--build-arg' 'A=b c' '/home/me/app'"]);
  const patches = requests.filter(({ method }) => method === "PATCH").map(({ body }) => JSON.stringify(body));
  expect(patches.at(-1)).toContain("kubectl.kubernetes.io/restartedAt");
});
