import { expect, test } from "bun:test";
import type { HttpHandler, ListenOptions, RelayedRequest } from "../../../env/http.ts";
import { wherry } from "../../cluster.test_support.ts";

/** Starts `wherry proxy`, passes its handler to `check`, and then stops the proxy. */
async function served(flags: readonly string[], ask: (handler: HttpHandler) => Promise<void>) {
  const relayed: RelayedRequest[] = [];
  const listens: ListenOptions[] = [];
  // The command would swallow a failed assertion, so the promise is awaited again below.
  let asked = Promise.resolve();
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
        listens.push(options);
        asked = ask(handler);
        await asked;
        throw new Error("over");
      },
    },
  });
  await asked;
  return { relayed, listens };
}

const peer = { address: "127.0.0.1" };
const request = (path: string, host = "localhost:8001", init: RequestInit = {}) =>
  new Request(`http://${host}${path}`, { ...init, headers: { host, authorization: "Bearer mine", ...init.headers } });

test("proxy hands requests on with the kubeconfig's credentials in place of others", async () => {
  const { relayed, listens } = await served(["--port=8080"], async (handler) => {
    const answer = await handler.fetch(request("/api/v1/pods?limit=1"), peer);
    expect([answer.status, await answer.text(), answer.headers.has("transfer-encoding")]).toEqual([200, "{}", false]);
  });
  expect(listens).toEqual([{ address: "127.0.0.1", port: 8080 }]);
  expect(relayed[0]?.url).toBe("https://boat:6443/api/v1/pods?limit=1");
  expect(relayed[0]?.repeated).toEqual({ authorization: ["Bearer secret-token"] });
  expect(relayed[0]?.headers.has("authorization")).toBe(false);
  expect(relayed[0]?.headers.has("host")).toBe(false);
});

test("proxy refuses names that some website could have, and ways into containers", async () => {
  const { relayed } = await served([], async (handler) => {
    const status = async (...words: Parameters<typeof request>) =>
      (await handler.fetch(request(...words), peer)).status;
    expect(await status("/version", "evil.example")).toBe(403);
    for (const path of ["/api/v1", "//api/v1", "/%61pi/v1"])
      for (const way of ["exec", "%65xec", "attach"])
        expect([path, way, await status(`${path}/namespaces/a/pods/b/${way}`)]).toEqual([path, way, 403]);
    expect(await status("/api/%")).toBe(400);
    expect(await status("/version", "[::1]:8001")).toBe(200);
  });
  expect(relayed).toHaveLength(1);
  await served(["--reject-methods=POST,PUT", "--api-prefix=/k8s"], async (handler) => {
    expect((await handler.fetch(request("/k8s/version", undefined, { method: "PUT" }), peer)).status).toBe(403);
    expect((await handler.fetch(request("/version"), peer)).status).toBe(404);
    expect((await handler.fetch(request("/k8s/version"), peer)).status).toBe(200);
  });
});

test("proxy refuses what a page of another website sends, though the browser would not show it the answer", async () => {
  const { relayed } = await served([], async (handler) => {
    const post = async (origin: string) =>
      (await handler.fetch(request("/api/v1/pods", undefined, { method: "POST", headers: { origin } }), peer)).status;
    for (const origin of ["https://evil.example", "null"]) expect(await post(origin)).toBe(403);
    expect(await post("http://localhost:3000")).toBe(200);
  });
  expect(relayed).toHaveLength(1);
});
