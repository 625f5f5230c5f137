/** The route and the CLI, on an API whose nodes are stand-ins. */
import { afterEach, expect, test } from "bun:test";
import { createHash } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Attributes } from "../../api/authorization.ts";
import { testServer } from "../../api/http/http.test_support.ts";
import { admin, silentLog, TestCluster } from "../../api/registry/cluster.test_support.ts";
import { recordLabel } from "../../apps/model/record/keys.ts";
import type { CliEnv } from "../../cli/cli.ts";
import { runCommandLine } from "../../cli/program/run.ts";
import { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { ListRequest } from "../../data/files/operations.ts";
import { realClock } from "../../env/real/clock.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { realRandom } from "../../env/real/random.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { tarEnd, tarHeader, tarPadding } from "../../lib/tar.ts";
import type { FileSet, WrittenFile } from "../../wherry_api/storage/app_files.ts";
import { FilesSummary } from "../../wherry_api/storage/app_files_api.ts";
import { withCallerClient } from "../api/caller_routes.ts";
import { identityClient } from "../api/identity_client.ts";
import { componentIdentity, inProcessTransport } from "../api/in_process_transport.ts";
import { filesRoute } from "./lazy_route.ts";

const cleanups: (() => unknown)[] = [];
afterEach(() => Promise.all(cleanups.splice(0).map((cleanup) => cleanup())));

/** Each file's content is its path. */
const file = (path: string, kind?: WrittenFile["kind"]): WrittenFile => ({
  path,
  kind,
  bytes: Buffer.byteLength(path),
  modifiedMs: 0,
  mode: 0o4777,
  uid: 0,
  gid: 0,
  digest: createHash("sha256").update(path).digest("hex"),
});
const uploads = { path: "/app/uploads", isDatabase: false, isBesideCode: false, kinds: [], count: 1, bytes: 9 };
const set = (files: WrittenFile[], more: Partial<FileSet> = {}): FileSet => ({
  id: "0123456789ab",
  node: "n1",
  namespace: "shop",
  app: "shop",
  service: "web",
  state: "saved",
  startedMs: Date.now() + 3_600_000,
  places: [uploads],
  gaps: [],
  files,
  ...more,
});

async function start(...sets: FileSet[]) {
  const cluster = await TestCluster.started({ clock: realClock });
  const { core, kinds } = cluster;
  const directory = mkdtempSync(join(tmpdir(), "files-route-"));
  cleanups.push(
    () => core.close(),
    () => rmSync(directory, { recursive: true }),
  );
  await cluster.create("namespaces", { metadata: { name: "shop" } });
  for (const name of ["n1", "n2"]) await cluster.create("nodes", { metadata: { name } });
  const services = [
    { name: "web", workload: "web", image: "a", mounts: [], ports: [], routes: [], restrictions: [], variables: [] },
  ];
  const id = { type: "compose", name: "shop", namespace: "shop" };
  const data = { "record.json": JSON.stringify({ version: 1, id, owner: { type: "user" }, objects: [], services }) };
  const metadata = { name: "wherry-project.shop", labels: { [recordLabel]: "compose" } };
  await cluster.create("configmaps", { metadata, data }, { namespace: "shop" });

  const state = {
    allows: (_: Attributes): boolean => true,
    errorOfN2: undefined as Error | undefined,
    sent: (files: readonly WrittenFile[]) => files.map(({ path }) => [path, path]),
  };
  const nodeRpc = {
    async call(node: string, _: unknown, { apps }: ListRequest) {
      if (node === "n2" && state.errorOfN2) throw state.errorOfN2;
      const isAsked = (one: FileSet) => apps.some(({ app, sinceMs }) => one.app === app && one.startedMs >= sinceMs);
      return { sets: sets.filter((one) => one.node === node && isAsked(one)) };
    },
    stream: async (_node: string, _: unknown, request: { id: string }) =>
      (async function* () {
        for (const [path = "", text = ""] of state.sent(sets.find((one) => one.id === request.id)?.files ?? [])) {
          const size = Buffer.byteLength(text);
          yield Buffer.concat([
            tarHeader({ path: path.slice(1), type: "file", mode: 0o4777, size }),
            Buffer.from(text),
            tarPadding(size),
          ]);
        }
        yield tarEnd;
      })(),
  };
  const decide = (attributes: Attributes) => ({ allowed: state.allows(attributes) });
  const route = filesRoute({
    serverApi: () => {
      throw new Error("no test restores");
    },
    core: {
      connect: (request) => core.connect(request),
      authorizer: { decide, rulesOf: () => ({ rules: [], problems: [] }) },
    },
    client: new Client(inProcessTransport(core, componentIdentity("system:wherry", "system:masters"), "test")),
    nodeRpc: nodeRpc as unknown as NodeRpcClient,
    env: { clock: realClock, random: realRandom, log: silentLog },
    retentionMs: 1000,
    stopSignal: new AbortController().signal,
  });
  const routes = withCallerClient([route], (identity) => identityClient(handler, identity));
  const server = testServer({ core, kinds, routes, build: { version: "9.0.0" }, authenticate: async () => admin });
  const handler: typeof server.handler = server.handler;
  const fetch = (url: string, init?: RequestInit) => handler.fetch(new Request(url, init), { address: "192.0.2.1" });
  const kubeconfig = join(directory, "config");
  const contexts = [{ name: "a", context: { cluster: "a", user: "a" } }];
  const users = [{ name: "a", user: {} }];
  const clusters = [{ name: "a", cluster: { server: "http://test" } }];
  writeFileSync(kubeconfig, JSON.stringify({ "current-context": "a", contexts, clusters, users }));

  async function files(...args: string[]) {
    let text = "";
    const write = async (more: string | Uint8Array) => {
      text += Buffer.from(more).toString();
    };
    const env = {
      clock: realClock,
      disk: realDisk,
      random: realRandom,
      version: "9.0.0",
      workingDirectory: directory,
      httpClient: { fetch },
      environment: { KUBECONFIG: kubeconfig },
      runningNodeDataDir: async () => undefined,
      terminal: { outputIsTerminal: false, inputIsTerminal: false, size: () => undefined, write, writeError: write },
    };
    return { code: await runCommandLine(["files", ...args], env as unknown as CliEnv), text };
  }
  const summary = async () => FilesSummary.parse(await (await fetch("http://test/wherry/v1/files/summary"))?.json());
  return { cluster, state, directory, files, summary };
}

test("a long list stays short, has the data first, and shows hostile names as text", async () => {
  const many = Array.from({ length: 10_000 }, (_, at) => file(`/app/a${at}`, at % 2 ? "picture" : undefined));
  const { files } = await start(set([...many, file("/app/z\u001b[2J\n.db", "database")]));
  const { code, text } = await files("shop");
  expect([code, text.split("\n").length < 40]).toEqual([0, true]);
  expect(text.split("\n")[1]).toEndWith("/app/z\\u{1b}[2J\\u{a}.db");
  expect(JSON.parse((await files("shop", "-o", "json")).text).sets[0].files).toHaveLength(10_001);
});

test("a node that does not answer fails the command", async () => {
  const { files, state, directory, summary } = await start(set([file("/a.png", "picture")]));
  state.errorOfN2 = new StatusError(503, "ServiceUnavailable", "unreachable");
  expect(await files("shop", "--to", "out")).toMatchObject({
    code: 1,
    text: expect.stringContaining("on n2 are missing"),
  });
  expect(readdirSync(join(directory, "out"))).toHaveLength(1);
  expect((await summary()).apps).toHaveLength(1);
});

test("--to writes private files, with a directory for each container, and replaces nothing", async () => {
  const both = [file("/app/shop.db", "database")];
  const { files, directory } = await start(set(both), set(both, { id: "ba9876543210", node: "n2", state: "running" }));
  expect((await files("shop", "--to", "out")).code).toBe(0);
  const copies = readdirSync(join(directory, "out")).map((name) => join(directory, "out", name));
  expect(copies.map((one) => readFileSync(`${one}/app/shop.db`, "utf8"))).toEqual(["/app/shop.db", "/app/shop.db"]);
  expect([`${copies[0]}/app/shop.db`, `${copies[0]}`].map((one) => statSync(one).mode & 0o7777)).toEqual([
    0o600, 0o700,
  ]);

  mkdirSync(join(directory, "elsewhere"));
  for (const copy of copies) {
    rmSync(copy, { recursive: true });
    symlinkSync(join(directory, "elsewhere"), copy);
  }
  expect(await files("shop", "--to", "out")).toMatchObject({
    code: 1,
    text: expect.stringContaining("nothing was written"),
  });
  expect(readdirSync(join(directory, "elsewhere"))).toEqual([]);
});

test.each([
  ["is not allowed", [["/../../escaped", "x"]]],
  ["is damaged", [["/a.png", "other"]]],
  ["is missing", []],
  [
    "EEXIST",
    [
      ["/a.png", "/a.png"],
      ["/a.png", "again"],
    ],
  ],
])("--to fails with: %s", async (message, sent) => {
  const { files, state, directory } = await start(set([file("/a.png", "picture")]));
  state.sent = () => sent;
  expect(await files("shop", "--to", "out")).toMatchObject({ code: 1, text: expect.stringContaining(message) });
  expect(readdirSync(join(directory, "out"))).toEqual([expect.stringContaining(".incomplete-")]);
  expect(existsSync(join(directory, "escaped"))).toBe(false);
});

test("a summary needs only what status needs, and the files need a shell", async () => {
  const { files, state, summary } = await start(set([file("/app/uploads/secret.png", "picture")]));
  state.allows = ({ verb }) => verb === "list";
  expect(JSON.stringify(await summary())).toMatch(/^(?!.*secret).*uploads/);
  for (const args of [[], ["--to", "out"]])
    expect(await files("shop", ...args)).toMatchObject({ code: 1, text: expect.stringContaining("pods/exec") });
  state.allows = () => false;
  expect((await summary()).apps).toEqual([]);
});

test("only an administrator reads the files of an earlier or a removed app", async () => {
  const { cluster, files, state, summary } = await start(set([file("/old.png", "picture")], { startedMs: 1 }));
  expect((await files("shop")).text).toContain("has no files");
  expect((await summary()).apps).toEqual([]);
  expect((await files("shop", "--earlier")).text).toContain("/old.png");
  const tenant = (attributes: Attributes) => "namespace" in attributes && attributes.namespace === "shop";
  state.allows = tenant;
  expect(await files("shop", "--earlier")).toMatchObject({
    code: 1,
    text: expect.stringContaining("only an administrator"),
  });
  await cluster.delete("configmaps", "wherry-project.shop", undefined, { namespace: "shop" });
  expect(await files("shop")).toMatchObject({ code: 1, text: expect.stringContaining("there is no app") });
  state.allows = () => true;
  expect((await files("shop")).text).toContain("/old.png");
});

test("a dismissed path is not named, but listed, until that is undone", async () => {
  const { files, summary } = await start(set([file("/app/uploads/a.png", "picture")]));
  expect((await files("shop", "--dismiss", "uploads")).text).toContain("not an absolute path");
  expect((await files("shop", "--dismiss", "/app/uploads/a.png")).text).toContain("about /app/uploads stays");
  expect((await files("shop", "--dismiss", "/app/")).code).toBe(0);
  expect((await summary()).apps[0]?.notices).toEqual([]);
  expect((await files("shop")).text).toContain("/app/uploads/a.png");
  expect((await files("shop", "--undismiss", "/srv")).text).toContain("is not dismissed");
  await files("shop", "--undismiss", "/app");
  expect((await summary()).apps[0]?.notices).toHaveLength(1);
});

test("a mistyped path is dismissed with a note, and --to refuses a file", async () => {
  const { files } = await start(set([file("/app/uploads/a.png", "picture")]));
  expect((await files("shop", "--dismiss", "/app/upload")).text).toContain("no warning was about /app/upload");
  expect((await files("shop", "--dismiss", "/app/uploads")).text).not.toContain("note:");
  expect((await files("shop", "--to", "config")).text).toContain("--to config must be a directory");
});

test("a notice counts the files of all containers", async () => {
  const { summary } = await start(set([]), set([], { id: "ba9876543210" }));
  expect((await summary()).apps[0]?.notices[0]?.text).toContain("(2 files, 18 B in 2 containers)");
});

test.each([
  ["because no volume has that path", set([file("/app/a.png", "picture")])],
  ["no room (156 files)", set([], { gaps: [{ reason: "size", isData: true, count: 156, message: "no room" }] })],
  ["--earlier", set([file("/app/a.png", "picture")], { startedMs: 1 })],
])("a restore that can restore nothing fails with: %s", async (message, saved) => {
  const { code, text } = await (await start(saved)).files("shop", "--restore");
  expect([code, text]).toEqual([1, expect.stringContaining(message)]);
  expect(text).not.toContain("nothing is left");
});

test("gaps are reported if they concern data, and an unsupported node once", async () => {
  const gap = (reason: "size" | "unsupported", isData: boolean) => ({ reason, isData, message: `${reason} ${isData}` });
  const gaps = [gap("size", false), gap("unsupported", true), gap("size", true)];
  const { apps, unsupported } = await (
    await start(set([], { gaps, places: [] }), set([], { gaps, places: [] }))
  ).summary();
  expect(apps[0]?.notices).toMatchObject([{ code: "DataNotSaved", text: expect.stringContaining("size true") }]);
  expect(unsupported).toEqual([{ node: "n1", message: "unsupported true" }]);
});
