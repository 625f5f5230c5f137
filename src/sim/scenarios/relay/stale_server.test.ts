/** Tests what the servers tell their proxies and the owner when one of them is stale. */
import { expect } from "bun:test";
import type { RelayState } from "../../../proxy/relay_state.ts";
import { scenario } from "../shop.test_support.ts";
import { enrol } from "./enrol.test_support.ts";

scenario("a withdrawal names a stale server, and a server without the quorum stands by", async (shop, cluster) => {
  await enrol(cluster);
  const second = await cluster.addServer();
  await cluster.sleep(30_000);
  const stateOfFirst = () => cluster.node.proxy.state?.publicRelay;
  const listRevision = () => stateOfFirst()?.list.revision ?? Number.NaN;
  const enrolledRevision = listRevision();
  await enrol(cluster);
  await cluster.sleep(500);
  expect(listRevision()).toBeGreaterThan(enrolledRevision);

  await cluster.sleep(5000);
  const secondsBefore = Math.floor(cluster.clock.now() / 1000);
  await shop.mustRun("relay publish api");
  await cluster.sleep(500);
  const revision = listRevision();
  expect(revision).toBeGreaterThanOrEqual(secondsBefore);
  expect(stateOfFirst()?.list.ports).toEqual([6443]);
  expect(await shop.mustRun("relay withdraw api")).not.toContain("did not confirm");
  expect(second.proxy.state?.publicRelay?.list).toEqual({ revision: listRevision(), domains: [], ports: [] });
  expect(listRevision()).toBeGreaterThan(revision);

  await shop.mustRun("relay publish api");
  await cluster.sleep(500);
  expect(second.proxy.state?.publicRelay?.isStandby).toBeUndefined();
  cluster.node.sharedNetwork.network.partition([cluster.node.name], [second.name]);
  await cluster.sleep(8000);
  expect(second.proxy.state?.publicRelay?.isStandby).toBe(true);
  cluster.node.sharedNetwork.network.heal();
  await cluster.sleep(30_000);
  expect(second.proxy.state?.publicRelay?.isStandby).toBeUndefined();

  second.proxy.apply = () => Promise.reject(new Error("the proxy does not answer"));
  const states: (RelayState | undefined)[] = [];
  const apply = cluster.node.proxy.apply.bind(cluster.node.proxy);
  cluster.node.proxy.apply = (state) => {
    states.push(state.publicRelay);
    return apply(state);
  };
  expect(await shop.mustRun("relay remove --yes")).toContain("the server s2 did not confirm");
  await cluster.sleep(500);
  expect(states.map((state) => state?.list.ports)).toEqual([[], undefined]);
});
