import { describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import * as fc from "fast-check";
import type { Listener } from "../../state.ts";
import { staleAffinities, staleFlows } from "../conntrack/stale_entries.ts";
import { type Element, elementsOf, relaysOf, type SetName } from "./forwarding.ts";
import {
  addChainsScript,
  changedElements,
  dynamicChainsOf,
  elementChangeScript,
  fullTableScript,
  probeTableScript,
  type TableSpec,
} from "./table.ts";

const pod = (n: number, port = 8080) => ({ address: `10.42.0.${n}`, port });
const listenerAt = (address: string, endpoints = [pod(5)], overrides: Partial<Listener> = {}): Listener => ({
  key: address,
  protocol: "TCP",
  frontend: { type: "clusterIP", address, port: 80 },
  endpoints,
  ...overrides,
});
const nodePortListener = (endpoints = [pod(5)], overrides: Partial<Listener> = {}) =>
  listenerAt("", endpoints, { frontend: { type: "nodePort", port: 30080 }, exposure: "outside", ...overrides });
const baseSpec = {
  kernelForwards: true,
  serviceCidr: "10.43.0.0/16",
  clusterCidr: "10.42.0.0/16",
  privateAddress: "169.254.43.1",
};
const tableSpec = (elementGroups: Record<string, readonly Element[]>): TableSpec => ({
  ...baseSpec,
  elementGroups: new Map(Object.entries(elementGroups)),
});
/**
 * Returns the listener's nftables elements. A relay is a socket of the userspace proxy. This test gives the default
 * relay port 40001, and gives the relay for clients outside the cluster ("/outsiders") port 40002.
 */
function elementsFor(listener: Listener, kernelForwards = true): Element[] {
  const relays = relaysOf(listener, kernelForwards).map(({ audience }) => audience);
  return elementsOf(listener, kernelForwards, (audience) =>
    relays.includes(audience) ? { "": 40001, "/outsiders": 40002 }[audience] : undefined,
  );
}
const describeElements = (listener: Listener, kernelForwards = true) =>
  elementsFor(listener, kernelForwards).map(({ setName, key, value }) => `${setName} ${key}${value && ` : ${value}`}`);

describe("a listener's nftables elements", () => {
  test("jump to the pick_N chain for N endpoints, and list each endpoint", () => {
    expect(describeElements(listenerAt("10.43.0.5", [pod(5), pod(6)]))).toEqual([
      "services 10.43.0.5 . tcp . 80 : goto cluster",
      "picks 10.43.0.5 . tcp . 80 : goto pick_2",
      "endpoints 10.43.0.5 . tcp . 80 . 0 : 10.42.0.5 . 8080",
      "endpoints 10.43.0.5 . tcp . 80 . 1 : 10.42.0.6 . 8080",
    ]);
  });

  test("include a userspace proxy port for loopback connections to a node port", () => {
    expect(describeElements(nodePortListener())).toEqual([
      "node_relays tcp . 30080 : 40001",
      "node_services tcp . 30080 : goto node_outside",
      "node_picks tcp . 30080 : goto node_pick_1",
      "node_endpoints tcp . 30080 . 0 : 10.42.0.5 . 8080",
    ]);
  });

  test("have separate endpoints for external clients if externalTrafficPolicy is Local", () => {
    // `inside` holds the endpoints for clients inside the cluster.
    const local = { exposure: "local", inside: [pod(5), pod(6)] } as const;
    expect(describeElements(listenerAt("192.0.2.9", [pod(5)], local))).toEqual([
      "services 192.0.2.9 . tcp . 80 : goto local",
      "picks 192.0.2.9 . tcp . 80 : goto pick_2",
      "endpoints 192.0.2.9 . tcp . 80 . 0 : 10.42.0.5 . 8080",
      "endpoints 192.0.2.9 . tcp . 80 . 1 : 10.42.0.6 . 8080",
      "outsiders_picks 192.0.2.9 . tcp . 80 : goto outsiders_pick_1",
      "endpoints 192.0.2.9 . tcp . 80 . 65536 : 10.42.0.5 . 8080",
    ]);
    expect(describeElements(listenerAt("192.0.2.9", [pod(5)], { ...local, relay: {} }))).toEqual([
      "relays 192.0.2.9 . tcp . 80 : 40001",
      "outsiders_relays 192.0.2.9 . tcp . 80 : 40002",
      "services 192.0.2.9 . tcp . 80 : goto relay",
    ]);
  });

  test("consist only of a userspace proxy port if the kernel does not forward the Service", () => {
    const relayed = ["relays 10.43.0.5 . tcp . 80 : 40001"];
    expect(describeElements(listenerAt("10.43.0.5"), false)).toEqual(relayed);
    expect(describeElements(listenerAt("10.43.0.5", [pod(5)], { relay: {} }))).toEqual(relayed);
    expect(describeElements(listenerAt("10.43.0.5", [{ address: "127.0.0.1", port: 6443 }]))).toEqual(relayed);
  });

  test("reject packets if there are no endpoints, or drop them if the listener sets isSilent", () => {
    expect(describeElements(listenerAt("10.43.0.5", []))).toEqual([]);
    expect(describeElements(listenerAt("192.0.2.9", [], { exposure: "outside" }))).toEqual([
      "closed 192.0.2.9 . tcp . 80",
    ]);
    expect(describeElements(nodePortListener([]))).toEqual(["closed_node_ports tcp . 30080"]);
    expect(describeElements(listenerAt("10.43.0.5", [], { isSilent: true }))).toEqual([
      "services 10.43.0.5 . tcp . 80 : drop",
    ]);
  });

  test("omit a source range that is contained in another range, because the kernel rejects overlaps", () => {
    const sources = ["10.0.0.0/8", "10.1.0.0/16", "192.0.2.77/24", "192.0.2.0/24", "0.0.0.0/32"];
    const found = describeElements(listenerAt("192.0.2.9", [], { sources })).filter((line) =>
      line.startsWith("sources"),
    );
    expect(found.map((line) => line.split(" . ")[3])).toEqual(["10.0.0.0/8", "192.0.2.0/24", "0.0.0.0/32"]);
  });
});

describe("the kernel's table", () => {
  test("is replaced in one transaction, with every chain that an element jumps to", () => {
    const local = elementsFor(nodePortListener([pod(5)], { exposure: "local", inside: [pod(5)] }));
    const text = fullTableScript(tableSpec({ local }));
    expect(text.startsWith("table ip wherry-proxy-10.43.0.0-16\ndelete table ip wherry-proxy-10.43.0.0-16\n")).toBe(
      true,
    );
    // The table also has spare chains, such as pick_4, so that they already exist when a Service gains endpoints.
    for (const name of ["node_local", "node_pick_1", "node_pick_32", "node_outsiders_pick_1", "pick_4"])
      expect(text.split(`chain ${name} {`)).toHaveLength(2);
  });

  test.skipIf(spawnSync("unshare", ["-n", "nft", "list", "ruleset"]).status !== 0)(
    "loads into this host's kernel without byteorder expressions (needs root and nft)",
    () => {
      const command = ["-n", "sh", "-c", "cat | nft --debug=netlink -f -"];
      const { status, stdout, stderr } = spawnSync("unshare", command, { input: probeTableScript(), encoding: "utf8" });
      expect([status, stderr]).toEqual([0, ""]);
      expect(stdout).toContain("lookup reg 1 set sources");
      // nft 1.0 can generate a `byteorder` expression that newer kernels reject (see `sourceRangeRule` in table.ts).
      expect(stdout).not.toContain("byteorder");
    },
  );

  test("uses only basic nft features if in-kernel forwarding is off", () => {
    const elementGroups = new Map([
      ["a", elementsFor(listenerAt("192.0.2.9", [pod(5)], { exposure: "local", inside: [pod(5)] }), false)],
    ]);
    const text = fullTableScript({ ...baseSpec, kernelForwards: false, elementGroups });
    expect(text).not.toMatch(/typeof|numgen|dynamic|ct original|ct mark|masquerade/);
    expect(text).toContain("192.0.2.9 . tcp . 80 : goto relay");
  });

  test("updates only the elements that changed", () => {
    const [before, after] = [
      [pod(5), pod(6)],
      [pod(6), pod(7)],
    ].map((endpoints) => elementsFor(listenerAt("10.43.0.5", endpoints)));
    const unchanged = elementsFor(listenerAt("10.43.0.6"));
    const change = changedElements(
      tableSpec({ a: before ?? [], rest: unchanged }),
      tableSpec({ a: after ?? [], rest: unchanged }),
    );
    expect(elementChangeScript(change, baseSpec.serviceCidr)).toBe(
      `delete element ip wherry-proxy-10.43.0.0-16 endpoints { 10.43.0.5 . tcp . 80 . 0, 10.43.0.5 . tcp . 80 . 1 }
add element ip wherry-proxy-10.43.0.0-16 endpoints { 10.43.0.5 . tcp . 80 . 0 : 10.42.0.6 . 8080, 10.43.0.5 . tcp . 80 . 1 : 10.42.0.7 . 8080 }
`,
    );
    expect(
      elementChangeScript(
        changedElements(tableSpec({ rest: unchanged }), tableSpec({ rest: unchanged })),
        baseSpec.serviceCidr,
      ),
    ).toBe("");
    expect(addChainsScript([], baseSpec.serviceCidr)).toBe("");
    expect([...dynamicChainsOf([before ?? []])]).toEqual(["pick_2"]);
  });

  test("applying the diff between two tables turns the first table into the second", () => {
    const setName = fc.constantFrom<SetName>("services", "closed");
    const element = fc.record({ setName, key: fc.constantFrom("a", "b", "c"), value: fc.constantFrom("1", "2") });
    const group = fc.uniqueArray(element, { selector: ({ setName: set, key }) => `${set} ${key}`, maxLength: 4 });
    const anyGroups = fc.dictionary(fc.constantFrom("x", "y"), group);
    const contents = (elementGroups: Record<string, readonly Element[]>) =>
      new Map(
        Object.entries(elementGroups).flatMap(([name, list]) =>
          list.map(({ setName: set, key, value }) => [`${set} ${name}${key}`, value] as const),
        ),
      );
    const withPrefixedKeys = (elementGroups: Record<string, readonly Element[]>) =>
      Object.fromEntries(
        Object.entries(elementGroups).map(([name, list]) => [
          name,
          list.map((element) => ({ ...element, key: name + element.key })),
        ]),
      );
    fc.assert(
      fc.property(anyGroups, anyGroups, (before, after) => {
        const kernel = contents(before);
        const { removed, added } = changedElements(
          tableSpec(withPrefixedKeys(before)),
          tableSpec(withPrefixedKeys(after)),
        );
        for (const { setName: set, key, value } of removed) {
          // nft fails to delete an element that does not exist.
          expect(kernel.get(`${set} ${key}`)).toBe(value);
          kernel.delete(`${set} ${key}`);
        }
        for (const { setName: set, key, value } of added) {
          expect(kernel.has(`${set} ${key}`)).toBe(false);
          kernel.set(`${set} ${key}`, value);
        }
        expect(kernel).toEqual(contents(after));
      }),
    );
  });
});

describe("stale kernel entries", () => {
  const udpElements = (endpoints = [pod(5)], overrides: Partial<Listener> = {}) =>
    elementsFor(listenerAt("10.43.0.5", endpoints, { protocol: "UDP", ...overrides }));
  const frontend = { address: "10.43.0.5", protocol: "udp", port: 80 };
  const staleFlowsAfterChange = (from: readonly Element[], to: readonly Element[]) => {
    const before = tableSpec({ a: from });
    const after = tableSpec({ a: to });
    return staleFlows(changedElements(before, after), baseSpec.privateAddress);
  };

  test("include UDP flows to removed endpoints, but not to an endpoint whose index changed", () => {
    expect(staleFlowsAfterChange(udpElements([pod(5), pod(6)]), udpElements([pod(6)]))).toEqual([
      { ...frontend, endpoint: "10.42.0.5 . 8080" },
    ]);
    expect(staleFlowsAfterChange(udpElements([pod(5)]), udpElements([pod(4), pod(5)]))).toEqual([]);
    expect(staleFlowsAfterChange(udpElements(), udpElements([], {}))).toEqual([
      { ...frontend, endpoint: "10.42.0.5 . 8080" },
    ]);
  });

  test("include UDP flows to the previous destination when a Service switches between kernel and userspace forwarding", () => {
    const relayed = udpElements([pod(5)], { relay: {} });
    expect(staleFlowsAfterChange(udpElements(), relayed)).toEqual([{ ...frontend, endpoint: "10.42.0.5 . 8080" }]);
    expect(staleFlowsAfterChange(relayed, udpElements())).toEqual([{ ...frontend, endpoint: "169.254.43.1 . 40001" }]);
  });

  test("include UDP flows that started before the frontend existed", () => {
    expect(staleFlowsAfterChange([], udpElements())).toEqual([frontend]);
    const nodePortElements = elementsFor(nodePortListener([pod(5)], { protocol: "UDP" }));
    expect(staleFlowsAfterChange([], nodePortElements)).toEqual([{ protocol: "udp", port: 30080 }]);
    expect(staleFlowsAfterChange([], elementsFor(listenerAt("10.43.0.5")))).toEqual([]);
  });

  test("include the session affinities of removed endpoints and of Services that disable affinity", () => {
    const stickyElements = (endpoints = [pod(5)], overrides: Partial<Listener> = { affinitySeconds: 60 }) =>
      elementsFor(listenerAt("10.43.0.5", endpoints, overrides));
    const staleAffinitiesAfterChange = (from: readonly Element[], to: readonly Element[]) => {
      const before = tableSpec({ a: from });
      const after = tableSpec({ a: to });
      return staleAffinities(changedElements(before, after));
    };
    const tcp = { ...frontend, protocol: "tcp" };
    expect(staleAffinitiesAfterChange(stickyElements([pod(5), pod(6)]), stickyElements([pod(6)]))).toEqual([
      { ...tcp, endpoint: "10.42.0.5 . 8080" },
    ]);
    expect(staleAffinitiesAfterChange(stickyElements(), stickyElements([pod(5)], {}))).toEqual([tcp]);
    expect(staleAffinitiesAfterChange(stickyElements([pod(5)], {}), stickyElements([pod(6)], {}))).toEqual([]);
  });
});
