import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { KeyTree } from "./key_tree.ts";

interface Value {
  readonly number: number;
  readonly live: boolean;
}

/** A tree and a plain Map that receive the same changes. */
class TreeWithModel {
  readonly tree = new KeyTree<Value>((value) => value.live);
  readonly model = new Map<string, Value>();

  put(name: string, value: Value): void {
    expect(this.tree.locate(name)).toBe(this.model.get(name));
    this.tree.setLocated(name, value);
    this.model.set(name, value);
  }

  remove(name: string): void {
    this.tree.locate(name);
    this.tree.removeLocated();
    this.model.delete(name);
  }

  sorted(low: string, high: string): [string, Value][] {
    return [...this.model].filter(([name]) => name >= low && name < high).sort(([a], [b]) => (a < b ? -1 : 1));
  }

  check(low: string, high: string): void {
    const expected = this.sorted(low, high);
    const found: [string, Value][] = [];
    this.tree.scan(low, high, (value, name) => {
      found.push([name, value]);
      return true;
    });
    expect(found).toEqual(expected);
    expect(this.tree.countLive(low, high)).toBe(expected.filter(([, { live }]) => live).length);
    expect(this.tree.size).toBe(this.model.size);
  }
}

const maxKey = "\u{ffff}";

describe("KeyTree", () => {
  test("agrees with a plain map over any sequence of changes", () => {
    const name = fc.integer({ min: 0, max: 400 }).map((number) => `k${number}`);
    const change = fc.record({ name, live: fc.boolean(), removalRoll: fc.integer({ min: 0, max: 9 }) });
    fc.assert(
      fc.property(
        fc.array(change, { maxLength: 900, size: "max" }),
        fc.integer({ min: 1, max: 9 }),
        name,
        name,
        (changes, removalThreshold, a, b) => {
          const treeWithModel = new TreeWithModel();
          changes.forEach(({ name, live, removalRoll }, number) => {
            if (removalRoll < removalThreshold) treeWithModel.remove(name);
            else treeWithModel.put(name, { number, live });
          });
          treeWithModel.check("", maxKey);
          treeWithModel.check(a, b);
          for (const { name } of changes) expect(treeWithModel.tree.get(name)).toBe(treeWithModel.model.get(name));
        },
      ),
      { numRuns: 60 },
    );
  });

  test("handles many keys inserted in ascending, descending or scattered order, and then removed", () => {
    const orders: ((at: number) => number)[] = [(at) => at, (at) => 9999 - at, (at) => (at * 7919) % 10_000];
    for (const order of orders) {
      const treeWithModel = new TreeWithModel();
      const name = (at: number) => `key-${String(order(at)).padStart(5, "0")}`;
      for (let at = 0; at < 10_000; at++) treeWithModel.put(name(at), { number: at, live: at % 3 > 0 });
      treeWithModel.check("", maxKey);
      for (const [low, high] of [
        ["key-00100", "key-00101"],
        ["key-01000", "key-07777"],
        ["key-05", "key-0"],
      ] as const)
        treeWithModel.check(low, high);
      for (let at = 0; at < 10_000; at++) {
        treeWithModel.remove(name((at * 3) % 10_000));
        if (at % 2500 === 2000) treeWithModel.check("key-02000", maxKey);
      }
      treeWithModel.check("", maxKey);
      expect(treeWithModel.tree.liveCount).toBe(0);
    }
  });

  test("can be modified after a bulk load", () => {
    for (const count of [0, 1, 47, 49, 3000]) {
      const names = Array.from({ length: count }, (_, at) => `key-${String(at).padStart(5, "0")}`);
      const treeWithModel = new TreeWithModel();
      const values = names.map((name, number) => {
        const value = { number, live: number % 2 === 0 };
        treeWithModel.model.set(name, value);
        return value;
      });
      treeWithModel.tree.bulkLoad(names, values);
      treeWithModel.check("", maxKey);
      for (let at = 0; at < 500; at++)
        treeWithModel.put(`key-${String((at * 37) % 5000).padStart(5, "0")}x`, { number: at, live: true });
      for (const name of names.slice(0, 1000)) treeWithModel.remove(name);
      treeWithModel.check("", maxKey);
    }
  });

  test("stops a scan when the visitor returns false", () => {
    const treeWithModel = new TreeWithModel();
    for (let at = 0; at < 1000; at++) treeWithModel.put(`k${at}`, { number: at, live: true });
    let visited = 0;
    treeWithModel.tree.scan("", maxKey, () => ++visited < 100);
    expect(visited).toBe(100);
  });
});
