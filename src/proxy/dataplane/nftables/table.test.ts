import { describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import fc from "fast-check";
import type { Listener } from "../../state.ts";
import { staleAffinities, staleFlows } from "../conntrack/stale_entries.ts";
import { type Element, elementsOf, relaysOf, type SetName } from "./forwarding.ts";
import { addChains, chainsOf, changedElements, changeText, fullTable, type KernelView, probeTable } from "./table.ts";

const pod = (n: number, port = 8080) => ({ address: `10.42.0.${n}`, port });
const at = (address: string, endpoints = [pod(5)], more: Partial<Listener> = {}): Listener => ({
  key: address,
  protocol: "TCP",
  frontend: { type: "clusterIP", address, port: 80 },
  endpoints,
  ...more,
});
const node = (endpoints = [pod(5)], more: Partial<Listener> = {}) =>
  at("", endpoints, { frontend: { type: "nodePort", port: 30080 }, ...more });
const facts = {
  kernelForwards: true,
  serviceCidr: "10.43.0.0/16",
  clusterCidr: "10.42.0.0/16",
  privateAddress: "169.254.43.1",
};
const view = (parts: Record<string, readonly Element[]>): KernelView => ({
  ...facts,
  parts: new Map(Object.entries(parts)),
});
/** The listener's elements, with fixed private ports. */
function told(listener: Listener, kernelForwards = true): Element[] {
  const relays = relaysOf(listener, kernelForwards).map(({ of }) => of);
  return elementsOf(listener, kernelForwards, (of) =>
    relays.includes(of) ? { "": 40001, "/outsiders": 40002 }[of] : undefined,
  );
}
const shown = (listener: Listener, kernelForwards = true) =>
  told(listener, kernelForwards).map(({ setName, key, value }) => `${setName} ${key}${value && ` : ${value}`}`);

describe("what the kernel is told of a listener", () => {
  test("is a chain by the number of its endpoints, and each of them", () => {
    expect(shown(at("10.43.0.5", [pod(5), pod(6)]))).toEqual([
      "services 10.43.0.5 . tcp . 80 : goto cluster",
      "picks 10.43.0.5 . tcp . 80 : goto pick_2",
      "endpoints 10.43.0.5 . tcp . 80 . 0 : 10.42.0.5 . 8080",
      "endpoints 10.43.0.5 . tcp . 80 . 1 : 10.42.0.6 . 8080",
    ]);
  });

  test("has a private port too where it is a node port, for the loopback", () => {
    expect(shown(node())).toEqual([
      "node_relays tcp . 30080 : 40001",
      "node_services tcp . 30080 : goto node_outside",
      "node_picks tcp . 30080 : goto node_pick_1",
      "node_endpoints tcp . 30080 . 0 : 10.42.0.5 . 8080",
    ]);
  });

  test("keeps callers from outside apart where their policy is Local", () => {
    const local = { exposure: "local", inside: [pod(5), pod(6)] } as const;
    expect(shown(at("192.0.2.9", [pod(5)], local))).toEqual([
      "services 192.0.2.9 . tcp . 80 : goto local",
      "picks 192.0.2.9 . tcp . 80 : goto pick_2",
      "endpoints 192.0.2.9 . tcp . 80 . 0 : 10.42.0.5 . 8080",
      "endpoints 192.0.2.9 . tcp . 80 . 1 : 10.42.0.6 . 8080",
      "outsiders_picks 192.0.2.9 . tcp . 80 : goto outsiders_pick_1",
      "endpoints 192.0.2.9 . tcp . 80 . 65536 : 10.42.0.5 . 8080",
    ]);
    expect(shown(at("192.0.2.9", [pod(5)], { ...local, relay: {} }))).toEqual([
      "relays 192.0.2.9 . tcp . 80 : 40001",
      "outsiders_relays 192.0.2.9 . tcp . 80 : 40002",
      "services 192.0.2.9 . tcp . 80 : goto relay",
    ]);
  });

  test("is a private port where the kernel cannot carry it, or was not asked to", () => {
    const relayed = ["relays 10.43.0.5 . tcp . 80 : 40001"];
    expect(shown(at("10.43.0.5"), false)).toEqual(relayed);
    expect(shown(at("10.43.0.5", [pod(5)], { relay: {} }))).toEqual(relayed);
    expect(shown(at("10.43.0.5", [{ address: "127.0.0.1", port: 6443 }]))).toEqual(relayed);
  });

  test("without endpoints says that it refuses, or is silent where other nodes have some", () => {
    expect(shown(at("10.43.0.5", []))).toEqual([]);
    expect(shown(at("192.0.2.9", [], { exposure: "outside" }))).toEqual(["closed 192.0.2.9 . tcp . 80"]);
    expect(shown(node([]))).toEqual(["closed_node_ports tcp . 30080"]);
    expect(shown(at("10.43.0.5", [], { isSilent: true }))).toEqual(["services 10.43.0.5 . tcp . 80 : drop"]);
  });

  test("names each network of its callers once, for the kernel refuses one inside another", () => {
    const sources = ["10.0.0.0/8", "10.1.0.0/16", "192.0.2.77/24", "192.0.2.0/24", "0.0.0.0/32"];
    const found = shown(at("192.0.2.9", [], { sources })).filter((line) => line.startsWith("sources"));
    expect(found.map((line) => line.split(" . ")[3])).toEqual(["10.0.0.0/8", "192.0.2.0/24", "0.0.0.0/32"]);
  });
});

describe("the kernel's table", () => {
  test("is replaced whole in one transaction, with every chain that something leads to", () => {
    const local = told(node([pod(5)], { exposure: "local", inside: [pod(5)] }));
    const text = fullTable(view({ local }));
    expect(text.startsWith("table ip wherry-proxy-10.43.0.0-16\ndelete table ip wherry-proxy-10.43.0.0-16\n")).toBe(
      true,
    );
    // It also has spare chains for Services that gain endpoints.
    for (const name of ["node_local", "node_pick_1", "node_pick_32", "node_outsiders_pick_1", "pick_4"])
      expect(text.split(`chain ${name} {`)).toHaveLength(2);
  });

  test.skipIf(spawnSync("unshare", ["-n", "nft", "list", "ruleset"]).status !== 0)(
    "is taken by this machine's kernel, and nft makes no swap of bytes of it, of which newer kernels refuse some (needs root and nft)",
    () => {
      const command = ["-n", "sh", "-c", "cat | nft --debug=netlink -f -"];
      const { status, stdout, stderr } = spawnSync("unshare", command, { input: probeTable(), encoding: "utf8" });
      expect([status, stderr]).toEqual([0, ""]);
      expect(stdout).toContain("lookup reg 1 set sources");
      expect(stdout).not.toContain("byteorder");
    },
  );

  test("has only what every nft knows where the kernel does not lead callers to endpoints", () => {
    const parts = new Map([["a", told(at("192.0.2.9", [pod(5)], { exposure: "local", inside: [pod(5)] }), false)]]);
    const text = fullTable({ ...facts, kernelForwards: false, parts });
    expect(text).not.toMatch(/typeof|numgen|dynamic|ct original|ct mark|masquerade/);
    expect(text).toContain("192.0.2.9 . tcp . 80 : goto relay");
  });

  test("changes by those elements alone that differ, and a list that is the same object is not looked at", () => {
    const [before, after] = [
      [pod(5), pod(6)],
      [pod(6), pod(7)],
    ].map((endpoints) => told(at("10.43.0.5", endpoints)));
    const rest = told(at("10.43.0.6"));
    const change = changedElements(view({ a: before ?? [], rest }), view({ a: after ?? [], rest }));
    expect(changeText(change, facts.serviceCidr)).toBe(
      `delete element ip wherry-proxy-10.43.0.0-16 endpoints { 10.43.0.5 . tcp . 80 . 0, 10.43.0.5 . tcp . 80 . 1 }
add element ip wherry-proxy-10.43.0.0-16 endpoints { 10.43.0.5 . tcp . 80 . 0 : 10.42.0.6 . 8080, 10.43.0.5 . tcp . 80 . 1 : 10.42.0.7 . 8080 }
`,
    );
    expect(changeText(changedElements(view({ rest }), view({ rest })), facts.serviceCidr)).toBe("");
    expect(addChains([], facts.serviceCidr)).toBe("");
    expect([...chainsOf([before ?? []])]).toEqual(["pick_2"]);
  });

  test("from any elements to any others, a change removes only what is there and leaves what is wanted", () => {
    const setName = fc.constantFrom<SetName>("services", "closed");
    const element = fc.record({ setName, key: fc.constantFrom("a", "b", "c"), value: fc.constantFrom("1", "2") });
    const part = fc.uniqueArray(element, { selector: ({ setName: of, key }) => `${of} ${key}`, maxLength: 4 });
    const some = fc.dictionary(fc.constantFrom("x", "y"), part);
    const contents = (parts: Record<string, readonly Element[]>) =>
      new Map(
        Object.entries(parts).flatMap(([name, list]) =>
          list.map(({ setName: of, key, value }) => [`${of} ${name}${key}`, value] as const),
        ),
      );
    const named = (parts: Record<string, readonly Element[]>) =>
      Object.fromEntries(
        Object.entries(parts).map(([name, list]) => [name, list.map((one) => ({ ...one, key: name + one.key }))]),
      );
    fc.assert(
      fc.property(some, some, (before, after) => {
        const kernel = contents(before);
        const { removed, added } = changedElements(view(named(before)), view(named(after)));
        for (const { setName: of, key, value } of removed) {
          // nft fails to delete an element that does not exist.
          expect(kernel.get(`${of} ${key}`)).toBe(value);
          kernel.delete(`${of} ${key}`);
        }
        for (const { setName: of, key, value } of added) {
          expect(kernel.has(`${of} ${key}`)).toBe(false);
          kernel.set(`${of} ${key}`, value);
        }
        expect(kernel).toEqual(contents(after));
      }),
    );
  });
});

describe("what the kernel forgets", () => {
  const udp = (endpoints = [pod(5)], more: Partial<Listener> = {}) =>
    told(at("10.43.0.5", endpoints, { protocol: "UDP", ...more }));
  const frontend = { address: "10.43.0.5", protocol: "udp", port: 80 };
  const flows = (from: readonly Element[], to: readonly Element[]) => {
    const [before, after] = [view({ a: from }), view({ a: to })];
    return staleFlows(changedElements(before, after), facts.privateAddress);
  };

  test("are UDP flows to endpoints that left, not those to one that has another number", () => {
    expect(flows(udp([pod(5), pod(6)]), udp([pod(6)]))).toEqual([{ ...frontend, endpoint: "10.42.0.5 . 8080" }]);
    expect(flows(udp([pod(5)]), udp([pod(4), pod(5)]))).toEqual([]);
    expect(flows(udp(), udp([], {}))).toEqual([{ ...frontend, endpoint: "10.42.0.5 . 8080" }]);
  });

  test("are those to private ports and back when another carries the frontend", () => {
    const relayed = udp([pod(5)], { relay: {} });
    expect(flows(udp(), relayed)).toEqual([{ ...frontend, endpoint: "10.42.0.5 . 8080" }]);
    expect(flows(relayed, udp())).toEqual([{ ...frontend, endpoint: "169.254.43.1 . 40001" }]);
  });

  test("are those from before there was anybody, also to node ports", () => {
    expect(flows([], udp())).toEqual([frontend]);
    const nodes = told(node([pod(5)], { protocol: "UDP" }));
    expect(flows([], nodes)).toEqual([{ protocol: "udp", port: 30080 }]);
    expect(flows([], told(at("10.43.0.5")))).toEqual([]);
  });

  test("are choices of clients whose endpoint left, and all when affinity ends", () => {
    const sticky = (endpoints = [pod(5)], more: Partial<Listener> = { affinitySeconds: 60 }) =>
      told(at("10.43.0.5", endpoints, more));
    const choices = (from: readonly Element[], to: readonly Element[]) => {
      const [before, after] = [view({ a: from }), view({ a: to })];
      return staleAffinities(changedElements(before, after));
    };
    const tcp = { ...frontend, protocol: "tcp" };
    expect(choices(sticky([pod(5), pod(6)]), sticky([pod(6)]))).toEqual([{ ...tcp, endpoint: "10.42.0.5 . 8080" }]);
    expect(choices(sticky(), sticky([pod(5)], {}))).toEqual([tcp]);
    expect(choices(sticky([pod(5)], {}), sticky([pod(6)], {}))).toEqual([]);
  });
});
