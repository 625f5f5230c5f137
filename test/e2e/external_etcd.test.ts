/**
 * Tests a full node and a second API server on one external etcd 3.4, with mutual TLS. kubectl must see the same state
 * through both while etcd restarts and the leader is killed.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../src/env/real/clock.ts";
import { realPki } from "../../src/env/real/pki/pki.ts";
import { realRandom } from "../../src/env/real/random.ts";
import { RealEtcd } from "../../src/store/etcd/etcd.test_support.ts";
import { capture, eventually, must } from "./support/command.ts";
import { executable, NodeUnderTest, stockKubectl } from "./support/node_under_test.ts";

setDefaultTimeout(120_000);

let directory: string;
let etcd: RealEtcd;
let flags: string[];
let first: NodeUnderTest;
let second: NodeUnderTest;
const file = (name: string) => join(directory, name);

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), "wherry-external-"));
  const pki = realPki(realClock, realRandom);
  const write = (name: string, content: string) => writeFile(file(name), content, { mode: 0o600 });
  const ca = await pki.createCa("etcd-ca", 30);
  await write("ca.crt", ca.certificatePem);
  await write("other.crt", (await pki.createCa("other-ca", 30)).certificatePem);
  const common = { validDays: 30, ipAddresses: ["127.0.0.1"] };
  for (const [name, usages] of [
    ["server", ["server", "client"]],
    ["client", ["client"]],
  ] as const) {
    const pair = await pki.issue(ca, { ...common, commonName: name, usages });
    await write(`${name}.crt`, pair.certificatePem);
    await write(`${name}.key`, pair.privateKeyPem);
  }
  etcd = await RealEtcd.start({
    tls: { certificate: file("server.crt"), key: file("server.key"), clientCa: file("ca.crt") },
  });
  flags = [
    ...["--datastore-endpoint", etcd.url, "--datastore-cafile", file("ca.crt")],
    ...["--datastore-certfile", file("client.crt"), "--datastore-keyfile", file("client.key")],
  ];
  first = await NodeUnderTest.start({ nodeName: "first", flags });
  second = await NodeUnderTest.start({ nodeName: "second", flags: [...flags, "--disable", "kubelet,proxy"] });
}, 400_000);

afterAll(async () => {
  await second?.destroy();
  await first?.destroy();
  await etcd?.dispose();
  await rm(directory, { recursive: true, force: true });
}, 120_000);

/** Collects the lines that `kubectl get --watch` prints. */
class KubectlWatch {
  readonly lines: string[] = [];
  readonly #child: ChildProcess;

  constructor(child: ChildProcess) {
    this.#child = child;
    let rest = "";
    child.stdout?.on("data", (chunk: Buffer) => {
      const lines = (rest + chunk.toString()).split("\n");
      rest = lines.pop() ?? "";
      this.lines.push(...lines);
    });
  }

  static async of(node: NodeUnderTest, ...args: string[]): Promise<KubectlWatch> {
    const env = { ...process.env, ...node.environment() };
    return new KubectlWatch(
      spawn(await stockKubectl(), ["get", ...args, "--watch"], { env, stdio: ["ignore", "pipe", "pipe"] }),
    );
  }

  end(): void {
    this.#child.kill("SIGKILL");
  }
}

const etcdctl = (...args: string[]) =>
  must(
    "etcdctl",
    [
      ...[
        "--endpoints",
        etcd.url,
        "--cacert",
        file("ca.crt"),
        "--cert",
        file("client.crt"),
        "--key",
        file("client.key"),
      ],
      ...args,
    ],
    { env: { ETCDCTL_API: "3" } },
  );

test("all data is in etcd, and the nodes have no local store", async () => {
  expect(existsSync(join(first.dataDir, "store"))).toBe(false);
  expect(existsSync(join(second.dataDir, "store"))).toBe(false);
  const keys = (await etcdctl("get", "/", "--prefix", "--keys-only")).split("\n");
  for (const key of ["/registry/core/namespaces/default", "/wherry/leader", "/wherry/servers/second"])
    expect(keys).toContain(key);
});

test("both servers show a running pod, and watches through both survive an etcd restart", async () => {
  const watches = [
    await KubectlWatch.of(first, "configmaps", "-o", "name"),
    await KubectlWatch.of(second, "configmaps", "-o", "name"),
  ];
  const waitForEvent = (name: string) =>
    eventually(`${name} in both watches`, () => watches.every(({ lines }) => lines.includes(`configmap/${name}`)));
  await second.mustKubectl(["create", "configmap", "before"]);
  await waitForEvent("before");
  await first.mustKubectl(["create", "deployment", "web", "--image=nginx", "--port=80"]);
  await first.mustKubectl(["rollout", "status", "deployment/web", "--timeout=60s"]);
  expect(await second.mustKubectl(["get", "pods", "-o", "jsonpath={.items[*].status.phase}"])).toBe("Running");
  // The pod is on the other server's node.
  const version = await second.kubectl(["exec", "deployment/web", "--", "nginx", "-v"]);
  expect([version.code, version.stderr]).toEqual([0, expect.stringContaining("nginx version: nginx/")]);

  await etcd.kill();
  const during = await capture(await stockKubectl(), ["create", "configmap", "during", "--request-timeout=3s"], {
    env: second.environment(),
  });
  expect(during.code).not.toBe(0);
  await etcd.startProcess();
  await eventually("a write after etcd's restart", async () => {
    const { code, stderr } = await first.kubectl(["create", "configmap", "after"]);
    return code === 0 || stderr.includes("already exists");
  });
  await waitForEvent("after");
  for (const { lines } of watches) {
    const testLines = lines.filter((line) => !line.includes("kube-root-ca"));
    // The timed-out write may have been applied. No event is duplicated or out of order.
    expect(testLines.filter((line) => line !== "configmap/during")).toEqual(["configmap/before", "configmap/after"]);
  }
  for (const watch of watches) watch.end();
  const pods = await first.mustKubectl([
    "get",
    "pods",
    "-o",
    "jsonpath={.items[*].status.containerStatuses[*].restartCount}",
  ]);
  expect(pods).toBe("0");
});

test("if the leader is killed, the other server takes over and pods keep running", async () => {
  const leader = async () => (await etcdctl("get", "/wherry/leader", "--print-value-only")).trim();
  expect(await leader()).toBe("first");
  const before = await first.dockerPs();
  await first.stop("SIGKILL");
  await eventually("the second server to become the leader", async () => (await leader()) === "second");
  await second.mustKubectl(["create", "deployment", "idle", "--image=nginx", "--replicas=2"]);
  await eventually("the new leader's controllers to create pods", async () => {
    const pods = await second.mustKubectl(["get", "pods", "-l", "app=idle", "-o", "name"]);
    return pods.trim().split("\n").length === 2;
  });
  expect(await first.dockerPs()).toEqual(expect.arrayContaining(before));
  await first.launch();
  await second.mustKubectl(["rollout", "status", "deployment/idle", "--timeout=60s"]);
});

test("member and token commands report that the store is an external etcd", async () => {
  for (const command of [
    ["member", "list"],
    ["token", "create"],
  ]) {
    const { code, stderr } = await second.wherry(command);
    expect([code, stderr]).toEqual([
      1,
      expect.stringContaining("the store is an external etcd (--datastore-endpoint)"),
    ]);
  }
});

test("an untrusted etcd, conflicting flags and a duplicate server name are reported", async () => {
  const start = (...extra: string[]) =>
    capture(executable, [
      "up",
      "--data-dir",
      file("data"),
      "--node-name",
      "third",
      "--disable",
      "kubelet,proxy",
      ...extra,
    ]);
  const untrusted = await start("--datastore-endpoint", etcd.url, "--datastore-cafile", file("other.crt"));
  expect([untrusted.code, untrusted.stderr]).toEqual([
    1,
    expect.stringMatching(/Cannot use the etcd at https:.*certificate/),
  ]);
  const conflict = await start(...flags, "--server", "https://192.0.2.1:6443");
  expect([conflict.code, conflict.stderr]).toEqual([
    2,
    expect.stringContaining("--server cannot be used with --datastore-endpoint"),
  ]);
  const duplicateName = await capture(executable, [
    ...["up", "--data-dir", file("data"), "--node-name", "second", "--disable", "kubelet,proxy"],
    ...flags,
  ]);
  expect([duplicateName.code, duplicateName.stderr]).toEqual([
    1,
    expect.stringContaining('A server named "second" with a different data directory already uses that etcd'),
  ]);
});
