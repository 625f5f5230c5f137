import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { IntervalIndex } from "./interval_index.ts";

test("finds the intervals containing a key after any sequence of additions and removals", () => {
  const arbitraryKey = fc.string({ unit: fc.constantFrom("a", "b", "c"), maxLength: 4 });
  const step = fc.record({ low: arbitraryKey, high: arbitraryKey, remove: fc.boolean(), key: arbitraryKey });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 200, size: "max" }), (steps) => {
      const index = new IntervalIndex<{ low: string; high: string }>();
      const model = new Map<string, { low: string; high: string }>();
      for (const { low, high, remove, key } of steps) {
        const id = `${low} ${high}`;
        const existing = model.get(id);
        if (existing === undefined) {
          const item = { low, high };
          model.set(id, item);
          index.add(item);
        } else if (remove) {
          model.delete(id);
          index.remove(existing);
        }
        const found: { low: string; high: string }[] = [];
        index.collectContaining(key, found);
        const expected = [...model.values()]
          .filter((item) => item.low <= key && key < item.high)
          .sort((a, b) => (a.low < b.low || (a.low === b.low && a.high < b.high) ? -1 : 1));
        expect(found).toEqual(expected);
        expect(index.size).toBe(model.size);
      }
    }),
    { numRuns: 100 },
  );
});

test("a lookup among 10,000 intervals visits fewer than 100", () => {
  let visits = 0;
  const index = new IntervalIndex();
  for (let at = 0; at < 10_000; at++) {
    const low = `ns${String(at).padStart(5, "0")}/`;
    index.add({
      get low() {
        visits++;
        return low;
      },
      high: `${low}0`,
    });
  }
  for (const name of ["ns00000/", "ns04711/", "ns09999/", "x"]) {
    visits = 0;
    index.collectContaining(name, []);
    expect(visits).toBeLessThan(100);
  }
});
