/** Tests the guarantees that every transport to a node must give. Add each new transport to `transports`. */
import { describe, expect, test } from "bun:test";
import { z } from "zod";
import type { Download, Operation } from "../../cluster/rpc/operation.ts";
import { upgradeOperation } from "../../cluster/upgrade/node_protocol.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { bytesOf, neverAborted, TestNodes } from "./cluster.test_support.ts";
import { confirmQuorumOperation } from "./server_operations.ts";

/**
 * What a transport supports, in addition to the upgrade operation:
 * - "operations": all other RPC operations.
 * - "kubelet": logs and the kubelet's HTTP API.
 * - "remote kubelet": the kubelet is on another node, so the connection to it can fail.
 * - "processes": exec, attach and port-forward.
 */
type Feature = "operations" | "kubelet" | "remote kubelet" | "processes";
const allFeatures: readonly Feature[] = ["operations", "kubelet", "remote kubelet", "processes"];

/**
 * The transports under test. All calls start at the server "n1". `node` is the node to call, and `nodeToStop` is
 * stopped in the failure tests.
 */
const transports: readonly { title: string; node: string; nodeToStop: string; features: readonly Feature[] }[] = [
  { title: "this server", node: "n1", nodeToStop: "n1", features: ["operations", "kubelet"] },
  { title: "an agent", node: "a1", nodeToStop: "a1", features: allFeatures },
  { title: "another server", node: "n2", nodeToStop: "n2", features: allFeatures },
  { title: "another server's agent", node: "a2", nodeToStop: "a2", features: allFeatures },
  { title: "an agent whose server fails", node: "a2", nodeToStop: "n2", features: allFeatures },
  { title: "a witness", node: "w", nodeToStop: "w", features: [] },
];

const workOperation: Operation<object, string, number> = {
  name: "work",
  allowed: "servers",
  request: z.object({}),
  result: z.string(),
  progress: z.number(),
};
const dataDownload: Download<object> = { name: "data", allowed: "servers", request: z.object({}) };
const neverResolve = () => new Promise<never>(() => {});
const textOf = async (chunks: AsyncIterable<Uint8Array>) => Buffer.concat(await Array.fromAsync(chunks)).toString();

describe.each([...transports])("$title", ({ node, nodeToStop, features }) => {
  function start() {
    const nodes = new TestNodes();
    const { clock } = nodes;
    const { nodeRpc, kubelets } = nodes.server();
    const run = <T>(work: Promise<T>) => clock.complete(work, 120_000);
    const errorOf = (work: Promise<unknown>) => run(work.then(() => "it succeeded").catch((error: unknown) => error));
    const callStatus = (timeoutMs = 100_000) => nodeRpc.call(node, upgradeOperation, { type: "status" }, { timeoutMs });
    const stopSoon = () => clock.schedule(1000, () => nodes.stop(nodeToStop));
    const kubelet = () => kubelets(node) ?? expect.unreachable("there is no kubelet");
    return { nodes, clock, caller: nodeRpc, run, errorOf, callStatus, stopSoon, kubelet };
  }
  const testIf = (feature: Feature, title: string, body: () => Promise<void>) => {
    if (features.includes(feature)) test(title, body);
  };
  const pod = { namespace: "default", name: node, uid: "" };
  const logRequest = { pod, container: "c", follow: false, previous: false, timestamps: false };
  const execRequest = { pod, container: "c", command: ["cat"], stdin: true, stdout: true, stderr: true, tty: false };

  test("returns the result, or the handler's error", async () => {
    const { nodes, run, errorOf, callStatus } = start();
    nodes.handleUpgrade = async () => ({ version: "1", isReady: true, architecture: "amd64" });
    expect(await run(callStatus())).toEqual({ version: "1", isReady: true, architecture: "amd64" });
    nodes.handleUpgrade = () => Promise.reject(new StatusError(422, "UpgradeRejected", "the disk is read-only"));
    expect(await errorOf(callStatus())).toMatchObject({ code: 422, message: expect.stringContaining("read-only") });
  });

  test("fails with 503 and the node's name if the node is dead", async () => {
    const { nodes, errorOf, callStatus } = start();
    nodes.stop(nodeToStop);
    expect(await errorOf(callStatus())).toMatchObject({
      code: 503,
      message: expect.stringMatching(/"(n\d|a\d|w)"/),
    });
  });

  test("fails with 503 if the node dies during the call, and does not repeat the call", async () => {
    const { nodes, errorOf, callStatus, stopSoon } = start();
    let calls = 0;
    nodes.handleUpgrade = () => {
      calls++;
      return neverResolve();
    };
    stopSoon();
    expect(await errorOf(callStatus())).toMatchObject({ code: 503, message: expect.not.stringContaining("timed out") });
    expect(calls).toBe(1);
  });

  test("waits for a slow handler until the caller's timeout", async () => {
    const { nodes, clock, errorOf, callStatus } = start();
    nodes.handleUpgrade = neverResolve;
    const startMs = clock.monotonicMs();
    expect(await errorOf(callStatus(45_000))).toMatchObject({
      code: 503,
      message: expect.stringContaining("timed out"),
    });
    expect(Math.round((clock.monotonicMs() - startMs) / 1000)).toBe(45);
  });

  testIf("operations", "fails with 501 if the node's release lacks the operation", async () => {
    const { caller, errorOf } = start();
    expect(await errorOf(caller.call(node, workOperation, {}))).toMatchObject({ code: 501 });
    expect(await errorOf(caller.stream(node, dataDownload, {}, neverAborted))).toMatchObject({ code: 501 });
  });

  testIf("operations", "denies an administrator an operation that is reserved for servers", async () => {
    const { nodes, errorOf } = start();
    nodes.handlers(node).handle(workOperation, async () => "done");
    const request = { nodeName: node, operation: "work", body: {}, access: "admins", signal: neverAborted } as const;
    expect(await errorOf(nodes.server().route(request))).toMatchObject({ code: 403 });
  });

  testIf("operations", "aborts the handler when the caller aborts", async () => {
    const { nodes, caller, run, errorOf } = start();
    const aborted = Promise.withResolvers<void>();
    nodes.handlers(node).handle(workOperation, (_, { signal, report }) => {
      signal.addEventListener("abort", () => aborted.resolve());
      report(1);
      return neverResolve();
    });
    const abort = new AbortController();
    const onProgress = () => abort.abort(new Error("enough"));
    const calling = caller.call(node, workOperation, {}, { signal: abort.signal, onProgress });
    expect(await errorOf(calling)).toMatchObject({ message: "enough" });
    await run(aborted.promise);
  });

  testIf("operations", "reports an interrupted download as an error", async () => {
    const { nodes, caller, run, errorOf, stopSoon } = start();
    const text = "x".repeat(1_500_000);
    let shouldComplete = true;
    async function* chunks() {
      yield bytesOf(text);
      if (!shouldComplete) await neverResolve();
    }
    nodes.handlers(node).serve(dataDownload, async () => chunks());
    const read = () => caller.stream(node, dataDownload, {}, neverAborted).then(textOf);
    expect((await run(read())) === text).toBe(true);
    shouldComplete = false;
    stopSoon();
    expect(await errorOf(read())).toMatchObject({ code: 503 });
  });

  testIf("kubelet", "serves logs and the kubelet's API, and passes on the kubelet's errors", async () => {
    const { kubelet, run, errorOf } = start();
    expect(await run(kubelet().logs(logRequest, neverAborted).then(textOf))).toBe(node);
    expect(await errorOf(kubelet().logs({ ...logRequest, previous: true }, neverAborted))).toMatchObject({ code: 400 });
    const response = await run(kubelet().serve("GET", "/stats?a=b%26c", neverAborted));
    expect([response.status, await run(response.text())]).toEqual([202, `${node} GET /stats?a=b%26c`]);
  });

  testIf("remote kubelet", "following a log fails if the node dies", async () => {
    const { kubelet, errorOf, stopSoon } = start();
    stopSoon();
    const following = kubelet().logs({ ...logRequest, follow: true }, neverAborted);
    expect(await errorOf(following.then(textOf))).toBeInstanceOf(Error);
    expect(await errorOf(kubelet().logs(logRequest, neverAborted))).toMatchObject({ code: 503 });
  });

  testIf("processes", "relays exec, attach and port-forward without leaking connections", async () => {
    const { nodes, clock, kubelet, run } = start();
    for (const type of ["exec", "attach"] as const) {
      const process = await run(kubelet()[type](execRequest));
      await run(process.writeStdin(bytesOf("hello")));
      process.endStdin();
      const output = await run(Array.fromAsync(process.output, ({ bytes }) => Buffer.from(bytes).toString()));
      expect([output, await process.exitCode]).toEqual([["hello"], 3]);
    }
    const socket = await run(kubelet().portForward(pod, 80));
    void socket.write(bytesOf("x".repeat(1_500_000))).then(() => socket.end());
    expect((await run(textOf(socket.input))).length).toBe(1_500_000);
    const abort = new AbortController();
    await run(kubelet().logs({ ...logRequest, follow: true }, abort.signal));
    abort.abort();
    await clock.advance(100);
    expect(nodes.openConnections).toBe(0);
  });

  testIf("processes", "reports an error instead of an exit code if exec is interrupted", async () => {
    const { kubelet, run, errorOf, stopSoon } = start();
    const process = await run(kubelet().exec(execRequest));
    stopSoon();
    expect(await errorOf(Array.fromAsync(process.output))).toMatchObject({ code: 503 });
    expect(await errorOf(process.exitCode)).toMatchObject({ code: 503 });
  });
});

test("a call to all servers is not blocked by a dead or silent server", async () => {
  const nodes = new TestNodes();
  nodes.urls.set("dead", "https://dead");
  nodes.handlers("n2").handle(confirmQuorumOperation, neverResolve);
  nodes.handlers("n3").handle(confirmQuorumOperation, async () => ({}));
  const outcomes = Array.fromAsync(nodes.server().callServers(confirmQuorumOperation, {}, 2000));
  expect(await nodes.clock.complete(outcomes, 2100)).toMatchObject([
    { nodeName: "dead", ok: false, error: { code: 503 } },
    { nodeName: "n3", ok: true },
    { nodeName: "n2", ok: false, error: { code: 503 } },
  ]);
});

test("a witness accepts only the upgrade operation", async () => {
  const { nodeRpc, kubelets } = new TestNodes().server();
  expect(kubelets("w")).toBeUndefined();
  expect(await nodeRpc.call("w", workOperation, {}).catch((error: unknown) => error)).toMatchObject({ code: 503 });
});
