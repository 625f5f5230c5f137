import { expect, test } from "bun:test";
import type { Authorizer } from "../authorization.ts";
import type { Identity } from "../core.ts";
import { unauthorized } from "./authentication.ts";
import { createKubeletHandler } from "./kubelet_handler.ts";

/** The token is the user's name, and the name is the user's only permission. */
const handler = createKubeletHandler({
  nodeName: "boat",
  authenticate: (request) => {
    const name = request.headers.get("authorization")?.replace("Bearer ", "");
    if (name === "wrong") throw unauthorized();
    return name === undefined ? undefined : ({ name, groups: [] } satisfies Identity);
  },
  authorizer: {
    decide: (of) => ({
      allowed:
        "resource" in of && of.name === "boat" && of.identity.name === `${of.verb}-${of.resource}/${of.subresource}`,
    }),
    rulesOf: () => ({ rules: [], problems: [] }),
  } satisfies Authorizer,
  kubelet: () => {
    const refuse = () => Promise.reject(new Error("nobody asks for this here"));
    const serve = async (method: string, path: string) => new Response(`${method} ${path}`);
    return { logs: refuse, exec: refuse, attach: refuse, portForward: refuse, serve };
  },
});

async function ask(path: string, token?: string, method = "GET"): Promise<string> {
  const headers: Record<string, string> = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const request = new Request(`https://boat:10250${path}`, { method, headers });
  const answer = await handler.fetch(request, { address: "192.0.2.9" });
  return `${answer.status} ${(await answer.text()).trim()}`;
}

test("each path wants its right to the node, and who is nobody is not let in", async () => {
  expect(await ask("/metrics/cadvisor?a=b", "get-nodes/metrics")).toBe("200 GET /metrics/cadvisor?a=b");
  expect(await ask("/stats/summary", "get-nodes/stats")).toBe("200 GET /stats/summary");
  expect(await ask("/healthz", "get-nodes/healthz")).toBe("200 GET /healthz");
  expect(await ask("/configz", "get-nodes/configz")).toBe("200 GET /configz");
  expect(await ask("/configz", "get-nodes/proxy")).toBe("200 GET /configz");
  expect(await ask("/pods", "get-nodes/proxy")).toBe("200 GET /pods");
  expect(await ask("/metrics")).toBe("401 Unauthorized");
  expect(await ask("/metrics", "wrong")).toBe("401 Unauthorized");
});

test("who may read metrics may read no more, and is told in the kubelet's words", async () => {
  expect(await ask("/stats/summary", "get-nodes/metrics")).toBe(
    "403 Forbidden (user=get-nodes/metrics, verb=get, resource=nodes, subresource(s)=[stats])",
  );
  expect(await ask("/pods", "get-nodes/metrics")).toContain("subresource(s)=[pods proxy]");
  expect(await ask("/metrics", "get-nodes/metrics", "POST")).toContain("403");
  expect(await ask("/run/default/web/nginx", "get-nodes/pods")).toContain("subresource(s)=[proxy]");
});
