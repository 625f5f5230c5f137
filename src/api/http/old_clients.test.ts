import { expect, test } from "bun:test";
import { oldestPeerRelease } from "../../lib/peers/oldest_peer.ts";
import { testServer, token } from "./http.test_support.ts";

const { handler } = testServer({});

async function isRefused(userAgent: string, line: string): Promise<boolean> {
  const [method = "", path] = line.split(" ");
  const headers = { authorization: `Bearer ${token}`, "user-agent": userAgent, "content-type": "application/json" };
  const request = new Request(`https://n1${path}`, { method, headers, body: method === "GET" ? null : "{}" });
  const response = await handler.fetch(request, { address: "192.0.2.1" });
  return (await response.text()).includes("install.sh");
}

test.each([
  "POST /api/v1/namespaces/default/pods",
  "PATCH /apis/apps/v1/namespaces/default/deployments/web",
  "DELETE /api/v1/namespaces/default",
  "POST /wherry/v1/tokens",
  "POST /wherry/v1/tokens?dryRun=All",
  "POST /wherry/v1/nodes/n1/volumes/trash-purge",
])("%s is refused only for a Wherry client that is too old, with the install command", async (line) => {
  expect(await isRefused("wherry/0.5.0+gb3c983a0", line)).toBe(true);
  for (const userAgent of [`wherry/${oldestPeerRelease}`, "wherry/99.0.0", "wherry", "kubectl/0.1.0", "wherry/dev"])
    expect(await isRefused(userAgent, line), userAgent).toBe(false);
});

test.each([
  "GET /api/v1/namespaces/default/pods",
  "POST /api/v1/namespaces/default/pods?dryRun=All",
  "POST /apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
  "POST /wherry/v1/login",
  "POST /wherry/v1/upgrade",
  "PUT /wherry/v1/upgrade/archive",
  "POST /wherry/v1/nodes/n1/volumes/health",
])("an old client may send %s", async (line) => {
  expect(await isRefused("wherry/0.2.0", line)).toBe(false);
});
