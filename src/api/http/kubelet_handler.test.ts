import { expect, test } from "bun:test";
import type { Identity } from "../core.ts";
import { unauthorizedError } from "./authentication.ts";
import { createKubeletHandler } from "./kubelet_handler.ts";

/**
 * The handler under test. Each bearer token names the one permission that it grants, as VERB-RESOURCE/SUBRESOURCE: for
 * example, "get-nodes/stats". The token is also the user name.
 */
const handler = createKubeletHandler({
  nodeName: "boat",
  authenticate: (request) => {
    const name = request.headers.get("authorization")?.replace("Bearer ", "");
    if (name === "wrong") throw unauthorizedError();
    return name === undefined ? undefined : ({ name, groups: [] } satisfies Identity);
  },
  isAllowed: async ({ name, identity, verb, resource, subresource }) =>
    name === "boat" && identity.name === `${verb}-${resource}/${subresource}`,
  kubelet: () => {
    const unexpected = () => Promise.reject(new Error("unexpected call"));
    const serve = async (method: string, path: string) => new Response(`${method} ${path}`);
    return { logs: unexpected, exec: unexpected, attach: unexpected, portForward: unexpected, serve };
  },
});

async function send(path: string, token?: string, method = "GET"): Promise<string> {
  const headers: Record<string, string> = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const request = new Request(`https://boat:10250${path}`, { method, headers });
  const response = await handler.fetch(request, { address: "192.0.2.9" });
  return `${response.status} ${(await response.text()).trim()}`;
}

test("each path requires permission for the matching subresource of nodes, and anonymous requests are rejected", async () => {
  expect(await send("/metrics/cadvisor?a=b", "get-nodes/metrics")).toBe("200 GET /metrics/cadvisor?a=b");
  expect(await send("/stats/summary", "get-nodes/stats")).toBe("200 GET /stats/summary");
  expect(await send("/healthz", "get-nodes/healthz")).toBe("200 GET /healthz");
  expect(await send("/configz", "get-nodes/configz")).toBe("200 GET /configz");
  expect(await send("/configz", "get-nodes/proxy")).toBe("200 GET /configz");
  expect(await send("/pods", "get-nodes/proxy")).toBe("200 GET /pods");
  expect(await send("/metrics")).toBe("401 Unauthorized");
  expect(await send("/metrics", "wrong")).toBe("401 Unauthorized");
});

test("permission for nodes/metrics does not allow other paths or verbs", async () => {
  expect(await send("/stats/summary", "get-nodes/metrics")).toBe(
    "403 Forbidden (user=get-nodes/metrics, verb=get, resource=nodes, subresource(s)=[stats])",
  );
  expect(await send("/pods", "get-nodes/metrics")).toContain("subresource(s)=[pods proxy]");
  expect(await send("/metrics", "get-nodes/metrics", "POST")).toContain("403");
  expect(await send("/run/default/web/nginx", "get-nodes/pods")).toContain("subresource(s)=[proxy]");
});
