import { expect, test } from "bun:test";
import { leaseKind } from "../../kinds/coordination/lease.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { simulate } from "../../sim/simulation.ts";
import { addressLeaseOf } from "../../wherry_api/networking/address_lease.ts";
import { testCluster } from "../cluster.test_support.ts";
import { type AddressLeasesView, planAddressLeases, runAddressLeases } from "./address_leases.ts";
import { AddressPool } from "./load_balancer_pool.ts";

/** Returns load balancer addresses that any node may announce. */
const unrestrictedAddresses = (...addresses: string[]) => new Map(addresses.map((address) => [address, undefined]));
/** Returns one node for each letter of `names`. */
const nodesNamed = (names: string, ...networks: string[]) =>
  [...names].map((name) => ({ name, networks: networks.length === 0 ? undefined : networks }));
/**
 * Returns one line per address: "ADDRESS HOLDER STANDBY". The holder announces the address, and the standby takes over
 * if the holder fails.
 */
const plan = (view: Partial<AddressLeasesView>) =>
  planAddressLeases({ addresses: new Map(), nodes: nodesNamed("abc"), currentLeases: [], ...view }).map(
    ({ address, holder, standby }) => `${address} ${holder} ${standby ?? "-"}`,
  );

test("addresses are spread over the nodes, and stay with their current holder", () => {
  expect(plan({ addresses: unrestrictedAddresses("1", "2", "3") })).toEqual(["1 a b", "2 b c", "3 c a"]);
  const currentLeases = [{ address: "1", holder: "c", standby: "a" }];
  expect(plan({ addresses: unrestrictedAddresses("1"), currentLeases })).toEqual(["1 c a"]);
  expect(plan({ addresses: unrestrictedAddresses("1"), currentLeases, nodes: nodesNamed("ab") })).toEqual(["1 a b"]);
  expect(plan({ addresses: unrestrictedAddresses("1"), currentLeases, nodes: nodesNamed("b") })).toEqual(["1 b -"]);
  expect(plan({ addresses: unrestrictedAddresses("1"), currentLeases, nodes: [] })).toEqual([]);
});

test("an address is preferably assigned to a node in the same subnet", () => {
  const nodes = [...nodesNamed("a", "198.51.100.0/24"), ...nodesNamed("b", "192.0.2.0/24", "10.0.0.0/8")];
  const addresses = unrestrictedAddresses("192.0.2.100", "203.0.113.1");
  expect(plan({ addresses, nodes })).toEqual(["192.0.2.100 b -", "203.0.113.1 a b"]);
  // A node that has not reported its networks is eligible.
  expect(plan({ addresses: unrestrictedAddresses("192.0.2.100"), nodes: [...nodes, ...nodesNamed("c")] })).toEqual([
    "192.0.2.100 b c",
  ]);
});

test("with externalTrafficPolicy Local, an address is assigned to a node with a pod", () => {
  const currentLeases = [{ address: "1", holder: "a", standby: "b" }];
  const planWithPodsOn = (...nodes: string[]) => plan({ addresses: new Map([["1", new Set(nodes)]]), currentLeases });
  expect([planWithPodsOn("b", "c"), planWithPodsOn("c"), planWithPodsOn()]).toEqual([["1 b c"], ["1 c -"], ["1 a b"]]);
});

test("a lost node's address moves to the standby node", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const unreachable = new Set<string>();
    const isServerReachable = (name: string) => !unreachable.has(name);
    const pool = AddressPool.parse(["192.0.2.100"]);
    cluster.run((context, signal) => runAddressLeases({ ...context, pool, isServerReachable }, signal));
    const { client, clock } = cluster;
    for (const name of ["a", "b"]) await client.create(nodeKind, { metadata: { name } });
    const metadata = { namespace: "default", name: "web" };
    const service = await client.create(serviceKind, {
      metadata,
      spec: { type: "LoadBalancer", ports: [{ port: 80 }] },
    });
    const status = { loadBalancer: { ingress: [{ ip: "192.0.2.100" }] } };
    await client.patch(
      serviceKind,
      service.metadata,
      "application/merge-patch+json",
      { status },
      { subresource: "status" },
    );
    const holdersAndTransitions = async () => {
      const { items } = await client.list(leaseKind);
      return items.map((lease) => `${addressLeaseOf(lease)?.holder} ${lease.spec.leaseTransitions}`).join();
    };
    await clock.advance(1000);
    expect(await holdersAndTransitions()).toBe("a 0");
    unreachable.add("a");
    await clock.advance(1000);
    unreachable.delete("a");
    await clock.advance(5000);
    expect(await holdersAndTransitions()).toBe("a 0");
    unreachable.add("a");
    await clock.advance(3000);
    expect(await holdersAndTransitions()).toBe("b 1");
    unreachable.delete("a");
    await clock.advance(5000);
    expect(await holdersAndTransitions()).toBe("b 1");
    await client.delete(serviceKind, metadata);
    await clock.advance(1000);
    expect(await holdersAndTransitions()).toBe("");
  }));
