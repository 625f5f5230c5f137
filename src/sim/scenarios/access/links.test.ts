/** Tests links, tokens and revocations on three servers. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { describeCredentials } from "../../../cli/backup/restored_credentials.ts";
import { codeOfLink, parseCode } from "../../../cluster/access/codes.ts";
import { readArchive } from "../../../data/backup/archive.ts";
import { sleep } from "../../../env/clock.ts";
import { bodyChunks } from "../../../env/http.ts";
import { accountsPath, type Invitation, loginPath, ownAccountPath } from "../../../wherry_api/access/routes.ts";
import { consoleHostHeader } from "../../../wherry_api/networking/console_ingress.ts";
import { AdminApi, bearer, send } from "../../api_requests.ts";
import { startThreeServers } from "../../fleet.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import type { SimulatedNode } from "../../node.ts";
import { type Simulation, simulate } from "../../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);

function accessOf({ clock }: Simulation, servers: readonly SimulatedNode[]) {
  const [n1, n2, n3] = servers;
  if (n1 === undefined || n2 === undefined || n3 === undefined) throw new Error("expected three servers");
  const admin = new AdminApi(clock, () => n1);
  const login = async (server: SimulatedNode, code: string, retryId?: string, address = "192.0.2.200") => {
    const { status, text } = await send(
      clock,
      server,
      { address },
      { method: "POST", path: loginPath, body: { code, retryId } },
    );
    const { token = "", reason = "" }: { token?: string; reason?: string } = JSON.parse(text);
    return { status, token, reason };
  };
  return {
    n1,
    n2,
    n3,
    admin,
    login,
    invite: async (name: string, fields: object = {}) =>
      codeOfLink((await admin.json<Invitation>("POST", accountsPath, { name, role: "admin", ...fields })).link ?? "") ??
      "",
    statusOf: async (server: SimulatedNode, token: string) =>
      (await send(clock, server, bearer(token), { method: "GET", path: "/api/v1/namespaces" })).status,
    open: (server: SimulatedNode, token: string | undefined, path: string) =>
      server.http.fetch(6443, new Request(`https://n1:6443${path}`, { headers: { authorization: `Bearer ${token}` } })),
  };
}

const onThreeServers = (title: string, work: (access: ReturnType<typeof accessOf>, sim: Simulation) => Promise<void>) =>
  test(title, async () => {
    await loadLazyModules();
    await simulate(1, async (sim) =>
      sim.clock.complete(work(accessOf(sim, await startThreeServers(sim)), sim), 600_000),
    );
  });

onThreeServers("a link that is reused, expired, replaced or altered is refused", async (access, { clock }) => {
  const { n1, n2, n3, admin, login, invite, statusOf } = access;
  const code = await invite("ada");
  expect(parseCode(code)?.location?.addresses).toEqual(["192.0.2.1:6443", "192.0.2.2:6443", "192.0.2.3:6443"]);
  const parts = code.split(".");
  for (const [at, part] of parts.entries()) {
    const altered = parts.with(at, part.slice(0, -1) + (part.endsWith("a") ? "b" : "a")).join(".");
    expect(await login(n2, altered)).toMatchObject({ status: 401, reason: "LinkUnknown" });
  }
  expect(await statusOf(n1, `wherry_${code}`)).toBe(401);
  const retryIds = ["first-client-secret", "second-client-secret"];
  const results = await Promise.all([login(n2, code, retryIds[0]), login(n3, code, retryIds[1])]);
  expect(results.map(({ status }) => status).sort()).toEqual([200, 401]);
  const retryId = retryIds[results.findIndex(({ status }) => status === 200)];
  expect(await login(n1, code)).toMatchObject({ status: 401, reason: "LinkUsed" });
  const { token } = await login(n1, code, retryId);
  expect(await statusOf(n3, token)).toBe(200);

  const replaced = await invite("bob");
  const short = await invite("bob", { ttlSeconds: 60 });
  await sleep(clock, 121_000);
  expect(await login(n1, code, retryId)).toMatchObject({ reason: "LinkUsed" });
  expect(await login(n1, replaced)).toMatchObject({ reason: "LinkUnknown" });
  expect(await login(n1, short)).toMatchObject({ reason: "LinkExpired" });

  const device = await send(clock, n2, bearer(token), { method: "POST", path: `${ownAccountPath}/link`, body: {} });
  const deviceCode = codeOfLink(JSON.parse(device.text).link) ?? "";
  for (let attempt = 0; attempt < 10; attempt++)
    expect((await login(n3, "wrong", undefined, "192.0.2.66")).status).toBe(401);
  expect((await login(n3, deviceCode, undefined, "192.0.2.66")).status).toBe(429);
  expect(await statusOf(n1, (await login(n3, deviceCode)).token)).toBe(200);
  await sleep(clock, 60_000);
  expect((await login(n3, "wrong", undefined, "192.0.2.66")).status).toBe(401);

  const atConsoleDomain = { headers: { ...bearer(token).headers, [consoleHostHeader]: "1" } };
  expect((await send(clock, n1, atConsoleDomain, { method: "GET", path: ownAccountPath })).status).toBe(401);
  const body = { code: await invite("eve") };
  expect((await send(clock, n1, atConsoleDomain, { method: "POST", path: loginPath, body })).status).toBe(401);
  for (const name of ["<b>ada</b>", "system:node:n1", "a\nb", "", "Wherry-Admin"])
    expect((await admin.send({ method: "POST", path: accountsPath, body: { name, role: "admin" } })).status).toBe(400);
});

onThreeServers(
  "a revocation ends tokens, links and watches on every server within two seconds",
  async (access, sim) => {
    const { n1, n2, n3, admin, login, invite, statusOf, open } = access;
    const ada = (await login(n1, await invite("ada"))).token;
    const bob = (await login(n1, await invite("bob"))).token;
    const unused = await invite("ada");
    const openWatches = new Set<string>();
    for (const [name, server, token] of [
      ["ada 1", n1, ada],
      ["ada 3", n3, ada],
      ["bob", n3, bob],
    ] as const) {
      const response = await open(server, token, "/api/v1/namespaces?watch=true");
      openWatches.add(name);
      void response.text().then(
        () => openWatches.delete(name),
        () => {},
      );
    }
    await sleep(sim.clock, 5000);
    expect(openWatches.size).toBe(3);
    const backup = await readArchive("backup", bodyChunks((await open(n1, n1.token, "/wherry/v1/backup")).body));
    expect(describeCredentials(backup, undefined, sim)[0]).toContain(
      "these people and jobs: ada (admin), bob (admin).",
    );

    await admin.json("DELETE", `${accountsPath}/ADA`);
    await sleep(sim.clock, 2000);
    expect([...openWatches]).toEqual(["bob"]);
    for (const server of [n1, n2, n3]) expect(await statusOf(server, ada)).toBe(401);
    await invite("ada");
    expect([await statusOf(n2, ada), (await login(n2, unused)).status]).toEqual([401, 401]);

    const later = await invite("grace");
    n1.cutPower();
    await sleep(sim.clock, 15_000);
    expect([await statusOf(n2, bob), await statusOf(n3, (await login(n2, later)).token)]).toEqual([200, 200]);
    expect([...openWatches]).toEqual(["bob"]);
  },
);
