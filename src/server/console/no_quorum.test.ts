import { expect, test } from "bun:test";
import { startThreeServers } from "../../sim/fleet.ts";
import { simulate } from "../../sim/simulation.ts";

test("a server without quorum serves everything that the console reads", async () => {
  await simulate(1, async (sim) => {
    const { clock } = sim;
    const [first, ...others] = await startThreeServers(sim);
    if (!first) throw new Error("expected three servers");
    const token = new TextDecoder().decode(await first.disk.readFile("/var/lib/wherry/pki/admin.token")).trim();
    const send = (path: string, bearer: string, init?: RequestInit) => {
      const headers = { authorization: `Bearer ${bearer}`, "content-type": "application/json" };
      const request = new Request(`https://n1:6443${path}`, { ...init, headers });
      return clock.complete(first.http.fetch(6443, request), 60_000, path);
    };
    const get = (path: string) => send(path, token);
    const body = JSON.stringify({ name: "ada@laptop", device: "laptop", accountIds: [] });
    const created = await send("/wherry/v1/owner-login", token, { method: "POST", body });
    const laptop = (await created.json()) as { token: string };
    await clock.advance(1000);
    for (const node of others) node.kill();
    await clock.advance(10_000);
    // Reads with resourceVersion=0 come from the server's local copy, so they need no quorum. Consistent reads fail
    // with 503.
    const statuses = {
      "/api/v1/nodes/n2": 503,
      "/api/v1/nodes/n2?resourceVersion=0": 200,
      "/api/v1/nodes/n9?resourceVersion=0": 404,
      "/api/v1/nodes?resourceVersion=0": 200,
      "/api/v1/nodes?resourceVersion=0&fieldSelector=metadata.name=n2": 200,
      "/api/v1/namespaces/default/pods/none/log": 503,
      "/api/v1/namespaces/default/pods/none/log?resourceVersion=0": 404,
      "/wherry/v1/forecast": 200,
      "/wherry/v1/timeseries?namespace=default": 200,
      "/wherry/v1/timeseries": 400,
      "/wherry/v1/app-series?namespace=default&app=a&fromMs=0&toMs=1": 200,
      "/wherry/v1/app-series?namespace=default&fromMs=2&toMs=1": 400,
      // "outlook" and "course" are the legacy names of "forecast" and "timeseries".
      "/wherry/v1/outlook": 200,
      "/wherry/v1/course?namespace=default": 200,
      "/wherry/v1/course": 400,
      "/wherry/v1/course?namespace=default&steps=1e9": 400,
    };
    for (const [path, status] of Object.entries(statuses))
      expect([path, (await get(path)).status]).toEqual([path, status]);
    expect((await send("/api/v1/nodes?resourceVersion=0", laptop.token)).status).toBe(200);
    for (const path of ["/wherry/v1/forecast", "/wherry/v1/outlook"])
      expect(await (await get(path)).json()).toMatchObject({
        // `silent` lists the nodes that did not respond.
        silent: expect.arrayContaining(["n2", "n3"]),
        certificates: [{ name: "the authority of the cluster" }],
      });
  });
});
