/**
 * Checks that a 403 does not reveal what exists. An unauthorized client must get the same response for existing and
 * nonexistent resources, even if its request is malformed.
 */
import { expect, test } from "bun:test";
import { TestCluster } from "../registry/cluster.test_support.ts";
import { testServer } from "./http.test_support.ts";

const { core, kinds } = await TestCluster.started();
const authenticate = () => ({ name: "nobody", groups: [] });
const server = testServer({ core, kinds, authorizer: core.authorizer, authenticate });

/** Each pair has a path that exists and a similar path that does not. */
const pairs = [
  ["/api/v1/namespaces/default", "/api/v1/namespaces/absent"],
  ["/api/v1/namespaces/a/secrets", "/api/v1/namespaces/a/secretz"],
  ["/api/v1/namespaces/a/secrets/x", "/api/v1/namespaces/a/secretz/x"],
  ["/api/v1/namespaces/a/pods/x/exec", "/api/v1/namespaces/a/pods/x/exek"],
  ["/api/v1/namespaces/a/pods/x/log", "/api/v1/namespaces/a/pods/x/lok"],
  ["/apis/apps/v1/deployments", "/apis/appz/v1/deployments"],
] as const;
/** Matches the path segments that differ within a pair. They are masked before the responses are compared. */
const differingSegments = /\b(secret[sz]|exe[ck]|lo[gk]|app[sz]|default|absent)\b/g;

const requests: readonly (readonly [string, RequestInit])[] = [
  ["", {}],
  ["", { headers: { accept: "application/xml" } }],
  ["?watch=1", { headers: { accept: "application/xml" } }],
  ["?watch=1&fieldSelector=metadata.name%3Dx", {}],
  ["?labelSelector=%3D%3D&limit=-1&continue=x&resourceVersion=x", {}],
  ["", { method: "POST", body: "{bad", headers: { "content-type": "text/plain" } }],
  ["", { method: "PUT", body: "{bad" }],
  ["", { method: "PATCH", body: "{}", headers: { accept: "application/xml" } }],
  ["?dryRun=x", { method: "DELETE" }],
  ["", { method: "OPTIONS" }],
];

test.each(pairs)("%s is rejected in the same way as %s", async (present, absent) => {
  for (const [query, init] of requests) {
    const [existing, missing] = await Promise.all(
      [present, absent].map(async (path) => {
        const response = await server.fetch(path + query, init);
        return [response.status, (await response.text()).replace(differingSegments, "*")];
      }),
    );
    expect(existing).toEqual(missing);
    expect(existing?.[0]).toBe(403);
  }
});
