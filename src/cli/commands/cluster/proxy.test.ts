import { expect, test } from "bun:test";
import type { HttpHandler, ListenOptions, RelayedRequest } from "../../../env/http.ts";
import { wherry } from "../../cluster.test_support.ts";

/** Starts `wherry proxy`, passes its handler to `check`, and then stops the proxy. */
async function withProxy(flags: readonly string[], check: (handler: HttpHandler) => Promise<void>) {
  const relayed: RelayedRequest[] = [];
  const listenCalls: ListenOptions[] = [];
  // Save the promise from `check`, and await it again after the command ends. The command catches all errors, so a
  // failed assertion would otherwise go unnoticed.
  let checkResult = Promise.resolve();
  await wherry(["proxy", ...flags], {
    httpRelay: {
      send: async (request) => {
        relayed.push(request);
        const headers = new Headers({ "content-type": "application/json", "transfer-encoding": "chunked" });
        return { status: 200, headers, body: new Response("{}").body };
      },
    },
    httpServer: {
      listen: async (options, handler) => {
        listenCalls.push(options);
        checkResult = check(handler);
        await checkResult;
        // Throwing is the way to stop the command, which would otherwise serve forever.
        throw new Error("over");
      },
    },
  });
  await checkResult;
  return { relayed, listenCalls };
}

const peer = { address: "127.0.0.1" };
const request = (path: string, host = "localhost:8001", init: RequestInit = {}) =>
  new Request(`http://${host}${path}`, { ...init, headers: { host, authorization: "Bearer mine", ...init.headers } });

test("proxy forwards requests with the kubeconfig's credentials instead of the client's", async () => {
  const { relayed, listenCalls } = await withProxy(["--port=8080"], async (handler) => {
    const response = await handler.fetch(request("/api/v1/pods?limit=1"), peer);
    expect([response.status, await response.text(), response.headers.has("transfer-encoding")]).toEqual([
      200,
      "{}",
      false,
    ]);
  });
  expect(listenCalls).toEqual([{ address: "127.0.0.1", port: 8080 }]);
  expect(relayed[0]?.url).toBe("https://boat:6443/api/v1/pods?limit=1");
  expect(relayed[0]?.repeatedHeaders).toEqual({ authorization: ["Bearer secret-token"] });
  expect(relayed[0]?.headers.has("authorization")).toBe(false);
  expect(relayed[0]?.headers.has("host")).toBe(false);
});

test("proxy rejects unknown Host headers, exec, attach and filtered methods", async () => {
  const { relayed } = await withProxy([], async (handler) => {
    const status = async (...args: Parameters<typeof request>) => (await handler.fetch(request(...args), peer)).status;
    expect(await status("/version", "evil.example")).toBe(403);
    for (const path of ["/api/v1", "//api/v1", "/%61pi/v1"])
      for (const subresource of ["exec", "%65xec", "attach"])
        expect([path, subresource, await status(`${path}/namespaces/a/pods/b/${subresource}`)]).toEqual([
          path,
          subresource,
          403,
        ]);
    expect(await status("/api/%")).toBe(400);
    expect(await status("/version", "[::1]:8001")).toBe(200);
  });
  expect(relayed).toHaveLength(1);
  await withProxy(["--reject-methods=POST,PUT", "--api-prefix=/k8s"], async (handler) => {
    expect((await handler.fetch(request("/k8s/version", undefined, { method: "PUT" }), peer)).status).toBe(403);
    expect((await handler.fetch(request("/version"), peer)).status).toBe(404);
    expect((await handler.fetch(request("/k8s/version"), peer)).status).toBe(200);
  });
});

test("proxy rejects cross-origin requests from other websites", async () => {
  const { relayed } = await withProxy([], async (handler) => {
    const post = async (origin: string) =>
      (await handler.fetch(request("/api/v1/pods", undefined, { method: "POST", headers: { origin } }), peer)).status;
    for (const origin of ["https://evil.example", "null"]) expect(await post(origin)).toBe(403);
    expect(await post("http://localhost:3000")).toBe(200);
  });
  expect(relayed).toHaveLength(1);
});
