import { expect, test } from "bun:test";
import { z } from "zod";
import { bodyChunks, type HttpClient } from "../../../env/http.ts";
import { realClock } from "../../../env/real/clock.ts";
import { readStatus } from "../../../kinds/meta/read_status.ts";
import { nodeOperationPath } from "../../../kinds/storage/node_operations.ts";
import { nodeCaller } from "../../../rpc/caller.ts";
import { NodeOperations } from "../../../rpc/handlers.ts";
import type { Operation } from "../../../rpc/operation.ts";
import { nodeRoute } from "../../../server/volumes/node_route.ts";
import type { Identity } from "../../core.ts";
import { testServer } from "../http.test_support.ts";

const identities: Readonly<Record<string, Identity>> = {
  admin: { name: "admin", groups: ["system:masters"] },
  server: { name: "system:wherry:server:n1", groups: ["system:wherry:servers"] },
  user: { name: "user", groups: ["system:authenticated"] },
};
const operation = (allowed: "admins" | "servers"): Operation<object, string> => ({
  name: allowed,
  allowed,
  request: z.object({}),
  result: z.string(),
});

/** Two servers, one of an earlier release ("old"), and a node ("gone") whose address now belongs to n2. */
function callerOf(token: string) {
  const servers = new Map<string, ReturnType<typeof testServer>["handler"]>();
  const httpClient: HttpClient = {
    fetch: async (url, init) =>
      (await servers.get(new URL(url).host)?.fetch(new Request(url, init), { address: "192.0.2.1" })) ??
      Promise.reject(new Error("connection refused")),
  };
  const authenticate = ({ headers }: Request) => identities[headers.get("authorization")?.slice(7) ?? ""];
  const urlOf = (name: string) => `https://${name === "gone" ? "n2" : name}`;
  for (const nodeName of ["n1", "n2"]) {
    const own = new NodeOperations(nodeName, realClock, new AbortController().signal);
    for (const allowed of ["admins", "servers"] as const) own.handle(operation(allowed), async () => nodeName);
    own.start();
    const peers = { httpClient, urlOf, caPem: "", token: async () => "server" };
    const volumes = nodeRoute({ nodeName, own, ...peers, sendToAgent: () => undefined });
    servers.set(nodeName, testServer({ authenticate, volumes }).handler);
  }
  servers.set("old", testServer({ authenticate }).handler);
  const caller = nodeCaller(async ({ nodeName, operation: name, body, signal }) => {
    const init = { method: "POST", headers: { authorization: `Bearer ${token}` }, body: JSON.stringify(body), signal };
    const response = await httpClient.fetch(`https://n1${nodeOperationPath(nodeName, name)}`, init);
    if (!response.ok) throw readStatus(response.status, await response.text());
    return bodyChunks(response.body);
  }, realClock);
  return (nodeName: string, allowed: "admins" | "servers") =>
    caller.call(nodeName, operation(allowed), {}).catch((error: { code: number }) => error.code);
}

test("a forwarded operation runs with the rights of its original caller", async () => {
  const [admin, server, user] = [callerOf("admin"), callerOf("server"), callerOf("user")];
  for (const node of ["n1", "n2"]) {
    expect([await server(node, "admins"), await server(node, "servers")]).toEqual([node, node]);
    expect([await admin(node, "admins"), await admin(node, "servers")]).toEqual([node, 403]);
    expect([await user(node, "admins"), await callerOf("wrong")(node, "admins")]).toEqual([403, 401]);
  }
});

test("an unreachable or replaced node gives 503, and an earlier release gives 501", async () => {
  const admin = callerOf("admin");
  expect(await Promise.all(["down", "gone", "old"].map((node) => admin(node, "admins")))).toEqual([503, 503, 501]);
});
