import { expect, test } from "bun:test";
import { readArchive } from "../../data/backup/archive.ts";
import { restoreBackup } from "../../data/backup/restore.ts";
import { bodyChunks } from "../../env/http.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { SimulatedPki } from "../../sim/devices/pki.ts";
import { fetchMembers, joinToken, startFirstServer } from "../../sim/fleet.ts";
import { SharedNetwork, SimulatedNode } from "../../sim/node.ts";
import { simulate } from "../../sim/simulation.ts";
import { caHash, formatJoinToken } from "../../wherry_api/cluster/bootstrap_token.ts";

const secret = { metadata: { namespace: "default", name: "till" }, data: { pin: btoa("4711") } };
const dataDir = "/var/lib/wherry";

test("a cluster is restored on a host with another address, and two more servers can join it", async () => {
  await simulate(1, async (sim) => {
    const { clock } = sim;
    const { first: originalServer } = await startFirstServer(sim, new SharedNetwork(sim));
    await clock.complete(originalServer.server.client.create(secretKind, secret), 1000);
    const token = new TextDecoder().decode(await originalServer.disk.readFile(`${dataDir}/pki/admin.token`)).trim();
    const requestBackup = (headers: Record<string, string>) =>
      clock.complete(
        originalServer.http.fetch(6443, new Request("https://n1:6443/wherry/v1/backup", { headers })),
        5000,
      );
    expect((await requestBackup({})).status).toBe(401);
    const response = await requestBackup({ authorization: `Bearer ${token}` });
    const backup = await clock.complete(readArchive("the backup", bodyChunks(response.body)), 5000);
    originalServer.kill();

    const sharedNetwork = new SharedNetwork(sim);
    const restored = new SimulatedNode(sim, { name: "m1", address: "192.0.2.11", sharedNetwork });
    const env = { clock, disk: restored.disk, random: sim.random.fork(), pki: new SimulatedPki(clock) };
    await clock.complete(restoreBackup(backup, { dataDir }, env), 10_000);
    await clock.complete(restored.start(), 60_000, "the restored server");
    expect((await clock.complete(restored.client.get(secretKind, secret.metadata), 1000)).data).toEqual(secret.data);

    const caPem = new TextDecoder().decode(await restored.disk.readFile(`${dataDir}/pki/ca.crt`));
    const joinTokenText = formatJoinToken({ ...joinToken, caSha256: caHash(caPem) });
    const flags = ["--server", "https://192.0.2.11:6443", "--token", joinTokenText];
    for (const number of [2, 3]) {
      const node = new SimulatedNode(sim, { name: `m${number}`, address: `192.0.2.1${number}`, sharedNetwork, flags });
      await clock.complete(node.start(), 60_000, `server ${number}`);
      expect((await clock.complete(node.client.get(secretKind, secret.metadata), 1000)).data).toEqual(secret.data);
    }
    // Wait until the cluster can tolerate the failure of a server.
    while ((await fetchMembers(restored, sim)).tolerates === 0) await clock.advance(100);
    expect((await fetchMembers(restored, sim)).members.map(({ name }) => name).sort()).toEqual(["m1", "m2", "m3"]);
  });
});
