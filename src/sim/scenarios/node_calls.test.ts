import { expect, test } from "bun:test";
import { podKind } from "../../kinds/core/pod.ts";
import { createAgent, startThreeServers } from "../fleet.ts";
import type { SimulatedNode } from "../node.ts";
import { simulate } from "../simulation.ts";

test("calls between nodes use no bearer tokens, and a server outage breaks only the requests that need that server", async () => {
  await simulate(1, async (sim) => {
    const { clock } = sim;
    const [first, second, third] = await startThreeServers(sim);
    if (!first || !second || !third) throw new Error("expected three nodes");
    const run = <T>(work: Promise<T>) => clock.complete(work, 60_000);
    const agent = await createAgent(sim, first, 1);
    await run(agent.start());
    await run(agent.server.ready);
    for (const nodeName of ["n2", "a1"]) {
      const spec = { nodeName, containers: [{ name: "c", image: "nginx:1" }] };
      await run(first.server.client.create(podKind, { metadata: { namespace: "default", name: nodeName }, spec }));
    }
    await clock.advance(5000);

    const authSchemes = new Set<string>();
    for (const { http } of [second, third]) {
      const fetch = http.fetch.bind(http);
      http.fetch = (port, request, peer) => {
        authSchemes.add(request.headers.get("authorization")?.split(" ")[0] ?? "none");
        return fetch(port, request, peer);
      };
    }
    const readPkiFile = async (node: SimulatedNode, file: string) =>
      new TextDecoder().decode(await node.disk.readFile(`/var/lib/wherry/pki/${file}`)).trim();
    const headers = { authorization: `Bearer ${await readPkiFile(first, "admin.token")}` };
    const send = async (path: string, method = "GET") => {
      const response = await run(first.http.fetch(6443, new Request(`https://n1:6443${path}`, { method, headers })));
      return { code: response.status, text: await run(response.text()) };
    };

    for (const name of ["n2", "a1"]) {
      expect(await send(`/api/v1/namespaces/default/pods/${name}/log`)).toMatchObject({ code: 200 });
      expect((await send(`/api/v1/nodes/${name}/proxy/pods`)).text).toContain(`"nodeName":"${name}"`);
    }
    const before = await readPkiFile(first, "encryption.keys");
    expect(await send("/wherry/v1/encryption-keys", "POST")).toMatchObject({ code: 200 });
    const keys = new Set(await Promise.all([first, second, third].map((node) => readPkiFile(node, "encryption.keys"))));
    expect([keys.size, keys.has(before)]).toEqual([1, false]);

    second.kill();
    await clock.advance(10_000);
    expect((await send("/wherry/v1/history?namespace=default")).text).toContain("Started");
    const unavailableResponse = { code: 503, text: expect.stringContaining("n2") };
    expect(await send("/api/v1/namespaces/default/pods/n2/log")).toEqual(unavailableResponse);
    expect(await send("/wherry/v1/encryption-keys", "POST")).toEqual(unavailableResponse);
    expect([...authSchemes].sort()).toEqual(["Wherry-RPC"]);
  });
});
