import { expect, test } from "bun:test";
import fc from "fast-check";
import { UnderWay } from "./in_flight_map.ts";

test("it holds what a Map would, in the order of the numbers", () => {
  const numbers = fc.uniqueArray(fc.nat(100));
  fc.assert(
    fc.property(numbers, fc.array(fc.nat(100)), (numbers, gone) => {
      const underWay = new UnderWay<string>();
      const model = new Map<number, string>();
      for (const [at, number] of numbers.entries()) {
        underWay.add(number, `${number}`);
        model.set(number, `${number}`);
        const leaving = gone[at] ?? number;
        expect(underWay.get(leaving)).toBe(model.get(leaving));
        underWay.delete(leaving);
        model.delete(leaving);
        expect(underWay.get(leaving)).toBeUndefined();
        expect(underWay.list()).toEqual([...model].sort(([a], [b]) => a - b).map(([, item]) => item));
        expect(underWay.size).toBe(model.size);
      }
      underWay.clear();
      expect([underWay.size, underWay.list()]).toEqual([0, []]);
    }),
  );
});
