import { expect, setDefaultTimeout, test } from "bun:test";
import { fetchMembers, startThreeServers } from "../../sim/fleet.ts";
import { simulate } from "../../sim/simulation.ts";

setDefaultTimeout(60_000);

test("a server that starts without quorum reports which members it is waiting for", async () => {
  await simulate(1, async (sim) => {
    const { clock } = sim;
    const [first, second, third] = await startThreeServers(sim);
    if (!first || !second || !third) throw new Error("expected three servers");
    for (const node of [first, second, third]) node.kill();
    const starting = third.start();
    await clock.advance(70_000);
    const token = new TextDecoder().decode(await third.disk.readFile("/var/lib/wherry/pki/admin.token")).trim();
    const get = async (path: string, headers: HeadersInit = { authorization: `Bearer ${token}` }) => {
      const request = new Request(`https://n3:6443${path}`, { headers });
      const response = await clock.complete(third.http.fetch(6443, request), 1000);
      return { code: response.status, text: await response.text(), retryAfter: response.headers.get("retry-after") };
    };
    const rejection = await get("/api/v1/pods");
    expect(rejection).toMatchObject({ code: 503, retryAfter: null });
    const { kind, message } = JSON.parse(rejection.text);
    expect(kind).toBe("Status");
    expect(message).toMatch(
      /no leader for 7\d s.* 1 of 3 .*Unreachable: n1 \(since this server started 70 s ago\), n2 \(since .*recover majority/,
    );
    expect((await get("/livez", {})).code).toBe(200);
    // An unauthenticated client gets no details about the cluster.
    expect((await get("/wherry/v1/members", {})).text).not.toContain("n1");
    const memberList = await fetchMembers(third, sim);
    expect(memberList).toMatchObject({ hasQuorum: false, tolerates: 0 });
    expect(memberList.members.find(({ name }) => name === "n1")).toMatchObject({
      connected: false,
      missingSinceStart: true,
    });

    await clock.complete(Promise.all([starting, second.start()]), 60_000, "the start with another server");
    expect((await get("/api/v1/pods")).code).toBe(200);
  });
});
