import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { InFlightMap } from "./in_flight_map.ts";

test("InFlightMap behaves like a Map sorted by key", () => {
  const numbers = fc.uniqueArray(fc.nat(100));
  fc.assert(
    fc.property(numbers, fc.array(fc.nat(100)), (numbers, deletions) => {
      const inFlight = new InFlightMap<string>();
      const model = new Map<number, string>();
      for (const [at, key] of numbers.entries()) {
        inFlight.add(key, `${key}`);
        model.set(key, `${key}`);
        const deletedKey = deletions[at] ?? key;
        expect(inFlight.get(deletedKey)).toBe(model.get(deletedKey));
        inFlight.delete(deletedKey);
        model.delete(deletedKey);
        expect(inFlight.get(deletedKey)).toBeUndefined();
        expect(inFlight.list()).toEqual([...model].sort(([a], [b]) => a - b).map(([, item]) => item));
        expect(inFlight.size).toBe(model.size);
      }
      inFlight.clear();
      expect([inFlight.size, inFlight.list()]).toEqual([0, []]);
    }),
  );
});
