import { expect, test } from "bun:test";
import * as fc from "fast-check";
import type { DnsService } from "../../../dns/cluster_records.ts";
import { proxyState } from "../../state.test_support.ts";
import type { Listener } from "../../state.ts";
import { applyStateChange, changeBetween } from "./state_change.ts";

const listener = (name: string, port: number): Listener => ({
  key: name,
  protocol: "TCP",
  frontend: { type: "clusterIP", address: "10.43.0.1", port },
  endpoints: [],
});
const dnsService = (name: string): DnsService => ({ namespace: "default", name, ports: [], endpoints: [] });
const state = (generation: number, listeners: readonly Listener[], services: readonly DnsService[] = []) =>
  proxyState({
    generation,
    listeners,
    names: { domain: "cluster.local", addresses: [], namespaces: [], services },
  });

test("applying the diff of two states to the first state produces the second state", () => {
  const serviceNames = fc.uniqueArray(fc.constantFrom("a", "b", "c", "d", "e", "f"));
  const ports = fc.dictionary(fc.constantFrom("a", "b", "c", "d", "e", "f"), fc.integer({ min: 1, max: 2 }));
  const listenerCache = new Map<string, Listener>();
  const cachedListener = (name: string, port: number) => {
    const found = listenerCache.get(name + port) ?? listener(name, port);
    listenerCache.set(name + port, found);
    return found;
  };
  const listenersOf = (chosen: Record<string, number>) =>
    Object.entries(chosen)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, port]) => cachedListener(name, port));
  fc.assert(
    fc.property(ports, ports, serviceNames, serviceNames, (before, after, namesBefore, namesAfter) => {
      const from = state(1, listenersOf(before), namesBefore.sort().map(dnsService));
      const to = state(2, listenersOf(after), namesAfter.sort().map(dnsService));
      const change = changeBetween(from, to);
      if (change === undefined) throw new Error("expected an incremental change");
      const result = applyStateChange(from, JSON.parse(JSON.stringify(change)));
      expect(result).toEqual(to);
      // Unchanged listeners keep their object identity.
      for (const item of result.listeners)
        if (from.listeners.includes(cachedListener(item.key, item.frontend.port)))
          expect(from.listeners).toContain(item);
    }),
  );
});

test("the full state must be sent if the base generation differs, a non-list field changes, or a list is unsorted", () => {
  const from = state(1, []);
  const to = state(2, [listener("a", 1)]);
  const change = changeBetween(from, to);
  expect(change).toMatchObject({ from: 1, to: 2, listeners: { put: [{ key: "a" }], drop: [] } });
  if (change !== undefined) expect(() => applyStateChange(state(7, []), change)).toThrow("send the full state");
  expect(changeBetween(from, { ...to, clusterCidr: "10.44.0.0/16" })).toBeUndefined();
  expect(changeBetween(from, state(2, [listener("b", 1), listener("a", 1)]))).toBeUndefined();
});
