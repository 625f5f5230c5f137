import { expect, test } from "bun:test";
import { z } from "zod";
import { token as adminToken } from "../../api/http/http.test_support.ts";
import { createNodeRpcClient } from "../../cluster/rpc/client.ts";
import { maxClockSkewMs } from "../../cluster/rpc/credentials.ts";
import type { Operation } from "../../cluster/rpc/operation.ts";
import { bodyChunks } from "../../env/http.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { Tunnel } from "../../protocols/tunnel/tunnel.ts";
import { nodeOperationPath } from "../../wherry_api/storage/node_operations.ts";
import { kubeletViaTunnel } from "../tunnel/kubelet_stream.ts";
import { neverAborted, TestNodes } from "./cluster.test_support.ts";

const operationAllowedFor = (allowed: "admins" | "servers"): Operation<object, string> => ({
  name: allowed,
  allowed,
  request: z.object({}),
  result: z.string(),
});
const pod = { namespace: "default", name: "n2", uid: "" };
const logRequest = { pod, container: "c", follow: false, previous: false, timestamps: false };

/** Starts a test cluster of three servers. "n1" makes the calls. Each server responds with its own name. */
function start() {
  const nodes = new TestNodes();
  for (const name of ["n1", "n2", "n3"])
    for (const allowed of ["admins", "servers"] as const)
      nodes.handlers(name).handle(operationAllowedFor(allowed), async () => name);
  const run = <T>(work: Promise<T>) => nodes.clock.complete(work, 60_000);
  const call = (name: string) =>
    run(nodes.server().nodeRpc.call(name, operationAllowedFor("servers"), {}).catch(String));
  const lastSent = () => nodes.sentRequests.at(-1) ?? expect.unreachable("nothing was sent");
  return { nodes, run, call, lastSent };
}

test("an operation that arrives through the API runs with the rights of its original caller", async () => {
  const { nodes, run } = start();
  const callerWith = (init: { headers?: Record<string, string>; tls?: { certificatePem: string } }) => {
    const caller = createNodeRpcClient(async ({ nodeName, operation: name, signal }) => {
      const url = `https://n1${nodeOperationPath(nodeName, name)}`;
      const response = await nodes.httpClient.fetch(url, { ...init, method: "POST", body: "{}", signal });
      if (!response.ok) throw parseStatusError(response.status, await response.text());
      return bodyChunks(response.body);
    }, nodes.clock);
    return (nodeName: string, allowed: "admins" | "servers") =>
      run(caller.call(nodeName, operationAllowedFor(allowed), {}).catch((error: { code: number }) => error.code));
  };
  const callAsAdmin = callerWith({ headers: { authorization: `Bearer ${adminToken}` } });
  const callAsUser = callerWith({ tls: { certificatePem: "users" } });
  const callUnauthenticated = callerWith({ headers: { authorization: "Bearer wrong" } });
  for (const node of ["n1", "n2", "n3"]) {
    expect([await callAsAdmin(node, "admins"), await callAsAdmin(node, "servers")]).toEqual([node, 403]);
    expect([await callAsUser(node, "admins"), await callUnauthenticated(node, "admins")]).toEqual([403, 401]);
  }
});

test("a credential is valid only for one request to one server, and expires", async () => {
  const { nodes, run, call, lastSent } = start();
  expect(await call("n2")).toBe("n2");
  const { url, init } = lastSent();
  const replayStatus = async (to: string, change: RequestInit = {}) =>
    (await run(nodes.httpClient.fetch(to, { ...init, signal: neverAborted, ...change }))).status;
  expect(await replayStatus(url)).toBe(200);
  const credential = new Headers(init.headers).get("authorization")?.split(" ")[1];
  const statuses = [
    await replayStatus(url.replace("//n2", "//n3")),
    await replayStatus(url.replace("node=n2", "node=a2")),
    await replayStatus(url.replace("operation=servers", "operation=upgrade")),
    await replayStatus(`${url}&purpose=api&user=admin&path=/api`),
    await replayStatus(url, { body: '{"a":1}' }),
    await replayStatus(url, { method: "PUT" }),
    await replayStatus(url, { headers: {} }),
    await replayStatus(url, { headers: { authorization: `Bearer ${adminToken}` } }),
    await replayStatus(`https://n2${nodeOperationPath("n2", "servers")}`),
    await replayStatus("https://n2/api/v1/namespaces", { headers: { authorization: `Bearer ${credential}` } }),
  ];
  expect(statuses).toEqual(statuses.map(() => 401));
  await nodes.clock.advance(maxClockSkewMs + 1000);
  expect(await replayStatus(url)).toBe(401);
});

test("calls and streams work while either server's clock is wrong, and after it is corrected", async () => {
  const { nodes, run, call } = start();
  const logs = () => run(nodes.server().kubelets("n2")?.logs(logRequest, neverAborted) ?? expect.unreachable());
  for (const server of ["n1", "n2"])
    for (const sendRequest of [async () => expect(await call("n2")).toBe("n2"), logs])
      for (const skewMs of [-30 * 86_400_000, maxClockSkewMs * 2, 0]) {
        nodes.skewsMs.set(server, skewMs);
        await sendRequest();
      }
});

test("the error for a certificate that is not yet valid includes the time on the calling server's clock", async () => {
  const { nodes, call } = start();
  nodes.httpClient.fetch = () => Promise.reject(new Error("certificate is not yet valid"));
  expect(await call("n2")).toContain("The calling server's clock says");
});

test("a credential for logs cannot be used for exec", async () => {
  const { nodes, run, lastSent } = start();
  await run(nodes.server().kubelets("n2")?.logs(logRequest, neverAborted) ?? expect.unreachable());
  const { url, init } = lastSent();
  const request = { url, method: "GET", headers: new Headers(init.headers), body: null, signal: neverAborted };
  const connection = (await run(nodes.httpRelay.send(request))).upgradedConnection ?? expect.unreachable();
  const kubelet = kubeletViaTunnel(
    new Tunnel({ connection, clock: nodes.clock, isDialer: true, serve: async () => {} }),
    "n2",
  );
  const exec = { pod, container: "c", command: ["id"], stdin: false, stdout: true, stderr: true, tty: false };
  expect(await run(kubelet.exec(exec).catch(String))).toContain("only one stream of the type logs");
});

test("a call fails if the target's URL is not HTTPS or belongs to a different server", async () => {
  const { nodes, call } = start();
  nodes.urls.set("plain", "http://n2");
  expect(await call("plain")).toContain("is not HTTPS");
  expect(nodes.sentRequests).toEqual([]);
  for (const actualServer of ["n2", "n3"]) {
    nodes.urls.set("gone", `https://${actualServer}`);
    expect(await call("gone")).toContain('cannot reach node "gone"');
  }
});

test("a forwarded API request has only the permissions of the specified user and group", async () => {
  const { nodes, run } = start();
  for (const server of ["https://n2", "https://n3"]) {
    const status = async (group: string | undefined, headers = {}) => {
      const api = nodes.server().apiClientFor(server, { name: "system:kube-proxy", group });
      return (await run(api.fetch(`${server}/metrics`, { headers }))).status;
    };
    expect([await status("system:masters"), await status(undefined)]).toEqual([200, 403]);
    expect(await status(undefined, { "impersonate-user": "admin" })).toBe(403);
  }
});
