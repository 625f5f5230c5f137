import { expect, test } from "bun:test";
import { testServer } from "./http.test_support.ts";

test("readyz names the failing check, and livez runs only the liveness checks", async () => {
  let problem: string | undefined = "not elected yet";
  const server = testServer({
    checks: [
      { name: "etcd", affectsLiveness: true, check: async () => undefined },
      { name: "poststarthook/leader", affectsLiveness: false, check: () => problem },
    ],
  });
  const get = async (path: string) => {
    const response = await server.fetchWithoutCredentials(path);
    return [response.status, await response.text()];
  };
  const failed = "[-]poststarthook/leader failed: reason withheld\n";
  expect(await get("/readyz")).toEqual([500, `[+]ping ok\n[+]etcd ok\n${failed}readyz check failed\n`]);
  expect(await get("/livez")).toEqual([200, "ok"]);
  expect(await get("/healthz?verbose")).toEqual([200, "[+]ping ok\n[+]etcd ok\nhealthz check passed\n"]);
  expect(await get("/readyz?verbose&exclude=poststarthook/leader&exclude=b&exclude=a")).toEqual([
    200,
    "[+]ping ok\n[+]etcd ok\n[+]poststarthook/leader excluded: ok\n" +
      'warn: some health checks cannot be excluded: no matches for "a","b"\nreadyz check passed\n',
  ]);
  problem = undefined;
  expect(await get("/readyz")).toEqual([200, "ok"]);
});

test("the endpoint for a single check reports the failure's reason, and requires authentication", async () => {
  const check = () => "not elected yet";
  const server = testServer({ checks: [{ name: "poststarthook/leader", affectsLiveness: false, check }] });
  const response = await server.fetch("/readyz/poststarthook/leader");
  expect([response.status, await response.text()]).toEqual([500, "internal server error: not elected yet\n"]);
  expect(await (await server.fetch("/livez/ping")).text()).toBe("ok");
  for (const path of ["/readyz/nothing", "/livez/poststarthook/leader"])
    expect((await server.fetch(path)).status).toBe(404);
  expect((await server.fetchWithoutCredentials("/readyz/poststarthook/leader")).status).toBe(401);
});

test("/metrics/slis has the result of each check, and requires authentication", async () => {
  const server = testServer({ checks: [{ name: "leader", affectsLiveness: false, check: () => "not elected yet" }] });
  const text = await (await server.fetch("/metrics/slis")).text();
  expect(text).toContain('kubernetes_healthcheck{name="ping",type="livez"} 1\n');
  expect(text.match(/.*"leader".*/g)).toEqual(['kubernetes_healthcheck{name="leader",type="readyz"} 0']);
  expect((await server.fetchWithoutCredentials("/metrics/slis")).status).toBe(401);
});

test("/version reports the Kubernetes version and the Wherry version", async () => {
  const version = await (await testServer().fetchWithoutCredentials("/version")).json();
  expect(version).toMatchObject({ major: "1", minor: "37", gitVersion: "v1.37.0+wherry.0.1.0" });
});

test("metrics count requests by verb, resource and code", async () => {
  const server = testServer({ metrics: () => "wherry_up 1\n" });
  await server.fetch("/api/v1/pods");
  const text = await (await server.fetch("/metrics")).text();
  expect(text).toContain('resource="pods",subresource="",scope="cluster",component="apiserver",code="200"} 1\n');
  expect(text).toEndWith("wherry_up 1\n");
});
