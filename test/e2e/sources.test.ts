/**
 * Tests Git sources with the built executable: a server without a kubelet, and `git daemon` on loopback. The tests
 * share one cluster, and each has its own repository.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Source, SourceList, sourcesPath } from "../../src/apps/sources/definition/source.ts";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { eventually } from "./support/command.ts";
import { startSshServer } from "./support/git_over_ssh.ts";
import { GitServer } from "./support/git_server.ts";
import { NodeUnderTest } from "./support/node_under_test.ts";

setDefaultTimeout(240_000);

let node: NodeUnderTest;
let git: GitServer;

beforeAll(async () => {
  git = await GitServer.start();
  const disabled = "kubelet,proxy,dns,ingress,local-storage,load-balancer";
  const ports = ["--peer-port", String(await freePort()), "--kubelet-port", String(await freePort())];
  node = await NodeUnderTest.start({ flags: ["--disable", disabled, ...ports] });
});

afterAll(async () => {
  await node?.destroy();
  await git?.destroy();
});

async function send(method: string, path: string, body?: object, bearer?: string) {
  const type = method === "PATCH" ? "application/merge-patch+json" : "application/json";
  const init = { method, headers: { "content-type": type }, body: body === undefined ? null : JSON.stringify(body) };
  const response = await node.request(path, bearer === undefined ? init : { ...init, bearer });
  return { code: response.status, body: await response.json() };
}

const read = async (path: string) => (await send("GET", path)).body;
const exists = async (path: string) => (await send("GET", path)).code === 200;
const configMaps = (namespace = "default") => `/api/v1/namespaces/${namespace}/configmaps`;
const secretOf = (name: string) => `/api/v1/namespaces/kube-system/secrets/wherry-source-${name}`;
const sourceNames = async () => SourceList.parse(await read(sourcesPath)).items.map(({ name }) => name);
const manifest = (apiVersion: string, kind: string, name: string, rest: object, namespace?: string) =>
  JSON.stringify({ apiVersion, kind, metadata: { name, namespace }, ...rest });
const configMap = (name: string, value: string, namespace?: string) =>
  manifest("v1", "ConfigMap", name, { data: { value } }, namespace);

function until(name: string, description: string, condition: (source: Source) => boolean): Promise<Source> {
  const check = async () => {
    const source = Source.parse(await read(`${sourcesPath}/${name}`));
    if (!condition(source)) throw new Error(JSON.stringify(source));
    return source;
  };
  return eventually(`${name}: ${description}`, check, 90_000);
}

const applied = (name: string, commit: string) =>
  until(name, "the commit", ({ state, status }) => state === "Synced" && status.applied?.commit.id === commit);
const failed = (name: string, text: string) =>
  until(name, text, ({ state, status }) => state === "Failed" && status.error?.message.includes(text) === true);

async function synced(name: string): Promise<Source> {
  expect((await send("POST", `${sourcesPath}/${name}/sync`)).code).toBe(200);
  return until(name, "the sync", ({ state }) => state !== "Syncing");
}

test("a push deploys, drift is shown until a sync, and a bad commit changes nothing", async () => {
  const first = await git.push("site", { "k8s/a.yaml": configMap("site", "one"), "other.yaml": "not: used" }, "Begin");
  const added = await node.mustWherry(["source", "add", git.url("site"), "--path", "k8s", "--interval", "1s"]);
  expect(added).toContain(`source/site is at ${first.slice(0, 7)} Begin`);
  const value = async () => (await read(`${configMaps()}/site`)).data.value;
  expect(await value()).toBe("one");

  const second = await applied("site", await git.push("site", { "k8s/a.yaml": configMap("site", "two") }, "Say two"));
  expect(second.status.applied?.commit).toMatchObject({ subject: "Say two", author: "Ada Skipper" });
  expect(await value()).toBe("two");

  await send("PATCH", `${configMaps()}/site`, { data: { value: "by hand" } });
  const drifted = await until("site", "drift", ({ state }) => state === "Drifted");
  const versions = () =>
    Promise.all(
      [secretOf("site"), `${configMaps()}/site`].map(async (path) => (await read(path)).metadata.resourceVersion),
    );
  const before = await versions();
  expect(await node.mustWherry(["source", "show", "site"])).toContain("configmap/site: data.value");
  await until("site", "a later poll", ({ checkedAt = "" }) => checkedAt > (drifted.checkedAt ?? ""));
  expect(await versions()).toEqual(before);
  await node.mustWherry(["source", "sync", "site"]);
  expect(await value()).toBe("two");

  const bad = await git.push("site", { "k8s/a.yaml": configMap("site", "three"), "k8s/b.yaml": configMap("Bad_", "") });
  const { status } = await failed("site", "Bad_");
  expect([status.error?.commit?.id, status.applied?.commit.subject, await value()]).toEqual([bad, "Say two", "two"]);
  const findings = JSON.parse((await node.wherry(["doctor", "-o", "json"])).stdout);
  expect(findings).toContainEqual(expect.objectContaining({ id: "SourceFails", about: "site" }));

  await node.mustWherry(["source", "pause", "site"]);
  const operator = { apiGroups: ["wherry"], resources: ["sources"], verbs: ["get", "patch"] };
  const role = { apiVersion: "rbac.authorization.k8s.io/v1", kind: "ClusterRole", metadata: { name: "operator" } };
  await node.mustKubectl(["apply", "-f", "-"], { input: JSON.stringify({ ...role, rules: [operator] }) });
  await node.mustWherry(["create", "clusterrolebinding", "operator", "--clusterrole=operator", "--user=operator"]);
  await node.mustWherry(["source", "pause", "site", "--as=operator"]);
  expect((await node.wherry(["source", "resume", "site", "--as=operator"])).stderr).toContain("paused the source");
  const fixed = await git.push("site", { "k8s/b.yaml": null });
  await node.stop("SIGKILL");
  await node.launch();
  expect((await send("POST", `${sourcesPath}/site/sync`)).body.message).toContain("paused");
  expect(await value()).toBe("two");
  const resumed = JSON.parse(await node.mustWherry(["source", "resume", "site", "-o", "json"]));
  expect([resumed.status.applied.commit.id, await value()]).toEqual([fixed, "three"]);
});

test("an unreachable repository is reported, changes nothing, and is used again when it is back", async () => {
  await git.stop();
  try {
    const { code, stderr } = await node.wherry(["source", "add", git.url("site"), "--name", "offline"]);
    expect([code, stderr]).toEqual([1, expect.stringContaining("cannot connect to 127.0.0.1 port")]);
    expect((await failed("site", "cannot connect")).status.error?.reason).toBe("Unreachable");
  } finally {
    await git.listen();
  }
  await until("site", "recovery", ({ state }) => state === "Synced");
  await node.mustWherry(["source", "remove", "site"]);
  expect([await sourceNames(), await exists(`${configMaps()}/site`)]).toEqual([[], true]);
});

test("a Compose project gets its own namespace and variables that are never shown", async () => {
  const file = `services:\n  web:\n    image: web:1\n    scale: 0\n    environment:\n      PASSWORD: \${PASSWORD:?}\n`;
  await git.push("shop", { "compose.yaml": file });
  const rejected = await send("POST", sourcesPath, { url: git.url("shop") });
  expect([rejected.code, rejected.body.message]).toEqual([422, expect.stringContaining("PASSWORD")]);
  expect(await exists("/api/v1/namespaces/shop")).toBe(false);

  const variables = join(node.directory, "shop.env");
  await writeFile(variables, "PASSWORD='correct horse'\n");
  const output = await node.mustWherry(["source", "add", git.url("shop"), "--env-file", variables, "-o", "json"]);
  expect(JSON.parse(output)).toMatchObject({ namespace: "shop", state: "Synced", variables: ["PASSWORD"] });
  expect(output).not.toContain("correct horse");
  const objects = await Promise.all(
    ["/apis/apps/v1/namespaces/shop/deployments/web", "/api/v1/namespaces/shop/secrets"].map(read),
  );
  expect(JSON.stringify(objects)).toMatch(new RegExp(`correct horse|${btoa("correct horse")}`));

  await git.push("shop", { "compose.yaml": "services:\n  web:\n    build: .\n" });
  expect((await synced("shop")).status.error?.message).toContain("build");
});

test("a repository cannot read files outside itself", async () => {
  const outside = join(node.directory, "outside.env");
  await writeFile(outside, "LEAKED=outside-value\n");
  const upwards = `${"../".repeat(12)}${outside.slice(1)}`;
  const service = (setting: string) => `services:\n  web:\n    image: web:1\n    ${setting}\n`;
  await git.push("escape", {
    "link/compose.yaml": service("env_file: linked.env"),
    "link/linked.env": { symlink: outside },
    "relative/compose.yaml": service(`env_file: ${upwards}`),
    "absolute/compose.yaml": service(`env_file: ${outside}`),
    "mount/compose.yaml": service(`volumes: ["${upwards}:/leak"]`),
  });
  for (const path of ["link", "relative", "absolute", "mount", "../escape"]) {
    const { code, body } = await send("POST", sourcesPath, { url: git.url("escape"), path });
    expect([path, code, body.message]).toEqual([path, 422, expect.stringMatching(/outside (of )?the|without "\.\."/)]);
    expect(body.message).not.toContain("outside-value");
  }
  expect(await sourceNames()).not.toContain("escape");
  expect(await exists("/api/v1/namespaces/escape")).toBe(false);
});

test("removed objects are kept, and pruning deletes only those that the source created, except claims", async () => {
  await send("POST", configMaps(), JSON.parse(configMap("adopted", "")));
  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Mi" } } };
  await git.push("tidy", {
    "kept.yaml": configMap("kept", ""),
    "adopted.yaml": configMap("adopted", ""),
    "created.yaml": configMap("created", ""),
    "claim.yaml": manifest("v1", "PersistentVolumeClaim", "data", { spec }),
  });
  expect((await send("POST", sourcesPath, { url: git.url("tidy") })).code).toBe(201);
  await until("tidy", "the first apply", ({ state }) => state === "Synced");
  await git.push("tidy", { "adopted.yaml": null, "created.yaml": null, "claim.yaml": null });
  const removed = ({ status }: Source) => status.removed.map(({ name }) => name).sort();
  expect(removed(await synced("tidy"))).toEqual(["adopted", "created", "data"]);
  const pruned = JSON.parse(await node.mustWherry(["source", "set", "tidy", "--prune", "-o", "json"]));
  expect(removed(pruned)).toEqual(["adopted", "data"]);
  expect(await exists(`${configMaps()}/created`)).toBe(false);
});

test("a commit with a hazard waits, and an approval covers that commit only", async () => {
  const file = (volume: string, extra = "") =>
    `{services: {db: {image: "db:1", scale: 0, volumes: ["${volume}:/data"]${extra}}}, volumes: {${volume}: {}}}`;
  const claim = async () =>
    (await read("/apis/apps/v1/namespaces/books/deployments/db")).spec.template.spec.volumes[0].persistentVolumeClaim;
  await git.push("books", { "compose.yaml": file("one") });
  await node.mustWherry(["source", "add", git.url("books")]);
  const first = await claim();
  const waiting = await git.push("books", { "compose.yaml": file("two") });
  const { status } = await synced("books");
  expect(status.error).toMatchObject({ reason: "NeedsApproval", commit: { id: waiting }, hazards: [{ kind: "data" }] });
  expect(await node.mustWherry(["source", "list"])).toMatch(/books +Waiting/);
  for (const command of [["status"], ["doctor"], ["why", "deploy/db", "-n", "books"]])
    expect((await node.wherry(command)).stdout).toMatch(/Git source books waits/);
  expect((await send("PATCH", `${sourcesPath}/books`, { prune: true })).body.message).toContain("--allow data:");

  const approve = (commit: string, hazards?: string[]) =>
    send("POST", `${sourcesPath}/books/approve`, { commit, hazards });
  const newer = await git.push("books", { "compose.yaml": file("two", ", init: true") });
  expect((await approve(waiting)).code).toBe(200);
  await until(
    "books",
    "the newer commit",
    (source) => source.state === "Failed" && source.status.error?.commit?.id === newer,
  );
  expect([(await approve(waiting)).code, (await approve(newer, [])).code]).toEqual([409, 409]);
  expect(await claim()).toEqual(first);
  await node.mustWherry(["source", "approve", "books", newer.slice(0, 7)]);
  expect(await claim()).not.toEqual(first);
  expect((await applied("books", newer)).status.history?.map(({ isOk }) => isOk)).toEqual([true, true]);
});

test("a source keeps its type and generated values, also at a new URL, and another source cannot take its objects (slow)", async () => {
  const file = (names: string) => `{services: {db: {image: "db:1", scale: 0, environment: [${names}]}}}`;
  const values = async () => (await read("/api/v1/namespaces/wiki/secrets/wherry-generated-wiki")).data;
  await git.push("wiki", { "compose.yaml": file("A=$SERVICE_PASSWORD_A") });
  await node.mustWherry(["source", "add", git.url("wiki")]);
  const { SERVICE_PASSWORD_A } = await values();
  const moved = await git.push("moved", { "compose.yaml": file("A=$SERVICE_PASSWORD_A") });
  expect(await node.mustWherry(["source", "set", "wiki", "--url", git.url("moved")])).toContain(moved.slice(0, 7));
  await git.push("moved", { "compose.yaml": file("A=$SERVICE_PASSWORD_A, B=$SERVICE_PASSWORD_B") });
  expect((await synced("wiki")).state).toBe("Synced");
  expect(await values()).toEqual({ SERVICE_PASSWORD_A, SERVICE_PASSWORD_B: expect.any(String) });
  await git.push("moved", { "compose.yaml": file("").replace("{", "{name: renamed, ") });
  expect((await synced("wiki")).status.error?.message).toContain("the Compose project renamed instead of");
  await git.push("moved", { "compose.yaml": file("A=$SERVICE_PASSWORD_A") });
  await node.mustWherry(["source", "remove", "wiki"]);
  const generated = await values();
  await node.mustWherry(["source", "add", git.url("moved"), "--name", "wiki"]);
  expect(await values()).toEqual(generated);

  await git.push("ops", { "k8s/a.yaml": configMap("ops", "one", "default") });
  await node.mustWherry(["source", "add", git.url("ops")]);
  await git.push("ops", { "docker-compose.yml": file("") });
  expect((await synced("ops")).status.objects.map(({ name }) => name)).toEqual(["ops"]);
  const staging = { url: git.url("ops"), name: "staging", namespace: "wiki", type: "manifests" };
  expect((await send("POST", sourcesPath, staging)).body.details.causes).toMatchObject([{ reason: "owner" }]);
});

test("a source has only its user's current permissions", async () => {
  const rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/team";
  const accounts = "/api/v1/namespaces/team/serviceaccounts";
  await send("POST", "/api/v1/namespaces", { metadata: { name: "team" } });
  await send("POST", accounts, { metadata: { name: "dev" } });
  const { token } = (await send("POST", `${accounts}/dev/token`, { spec: {} })).body.status;
  const grant = async (name: string, group: string) => {
    await send("POST", `${rbac}/roles`, {
      metadata: { name },
      rules: [{ apiGroups: [group], resources: [name], verbs: ["*"] }],
    });
    const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "Role", name };
    const subjects = [{ kind: "ServiceAccount", name: "dev", namespace: "team" }];
    await send("POST", `${rbac}/rolebindings`, { metadata: { name }, roleRef, subjects });
  };
  const add = () => send("POST", sourcesPath, { url: git.url("team"), namespace: "team" }, token);
  await git.push("team", { "own.yaml": configMap("own", "one") });
  expect((await add()).body).toMatchObject({
    code: 403,
    message: expect.stringContaining('cannot create resource "sources"'),
  });
  await grant("sources", "wherry");
  await eventually("the missing permission", async () => (await add()).body.message.includes("configmaps"));
  expect(await sourceNames()).not.toContain("team");
  await grant("configmaps", "");
  await eventually("the source to be added", async () => (await add()).code === 201);
  expect((await until("team", "the apply", ({ state }) => state === "Synced")).user).toBe(
    "system:serviceaccount:team:dev",
  );
  expect((await send("GET", sourcesPath, undefined, token)).body.items).toHaveLength(1);
  expect((await send("DELETE", `${sourcesPath}/tidy`, undefined, token)).code).toBe(404);

  // The administrator requests these syncs, but the source does not gain the administrator's permissions.
  const binding = { roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "view" } };
  const escalation = manifest("rbac.authorization.k8s.io/v1", "ClusterRoleBinding", "more", binding);
  await git.push("team", { "own.yaml": configMap("own", "two"), "more.yaml": escalation });
  expect((await synced("team")).status.error?.reason).toBe("Forbidden");
  expect((await send("PATCH", `${sourcesPath}/team`, { prune: true })).body.message).toMatch(
    /add --as system:serviceaccount:team:dev\..*--take-over/,
  );
  await git.push("team", { "more.yaml": null });

  await send("DELETE", `${accounts}/dev`);
  await send("POST", accounts, { metadata: { name: "dev" } });
  expect((await synced("team")).status.error?.message).toContain("which was deleted");

  const { data } = await read(secretOf("team"));
  const definition = { ...JSON.parse(atob(data.definition)), user: { name: "root", groups: ["system:masters"] } };
  await send("PATCH", secretOf("team"), { data: { definition: btoa(JSON.stringify(definition)) } });
  await failed("team", "Secret was edited");
  expect((await read(`${configMaps("team")}/own`)).data.value).toBe("one");

  await send("PATCH", secretOf("team"), { data: { definition: data.definition } });
  await node.mustWherry(["source", "set", "team", "--take-over"]);
  expect((await read(`${configMaps("team")}/own`)).data.value).toBe("two");
});

test("a private repository is read over SSH, with a deploy key from a Secret and a pinned host key", async () => {
  await using ssh = await startSshServer(git.directory);
  const { sshKey, knownHosts } = ssh;
  await git.push("private", { "a.yaml": configMap("private", "over SSH") });
  const url = `${ssh.origin}${git.directory}/private.git`;
  const failure = async (credentials: object) => (await send("POST", sourcesPath, { url, credentials })).body.message;
  expect(await failure({ sshKey })).toContain("requires the server's host key");
  expect(await failure({ sshKey, knownHosts: ssh.wrongKnownHosts })).toContain("not among the source's known hosts");
  expect(await failure({ sshKey: ssh.wrongSshKey, knownHosts })).toContain("rejected the SSH key");
  const stringData = { identity: sshKey, known_hosts: knownHosts };
  await send("POST", "/api/v1/namespaces/default/secrets", { metadata: { name: "deploy-key" }, stringData });
  const output = await node.mustWherry(["source", "add", url, "--credentials-secret", "deploy-key", "-o", "json"]);
  expect(output + node.log()).not.toContain("PRIVATE KEY");
  expect((await read(`${configMaps()}/private`)).data.value).toBe("over SSH");
});
