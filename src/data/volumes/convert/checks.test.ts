import { expect, test } from "bun:test";
import { roomProblems, sizeFor } from "./checks.ts";
import type { Member } from "./conversion.ts";

const onN1 = { node: "n1", usedBytes: 5e9 };
const onN2 = { node: "n2", usedBytes: 5e9 };

test.each<[string, (typeof onN1)[], number[], RegExp[]]>([
  ["one other server with room is enough", [onN1], [6, 1, 6], []],
  ["the volume's own server needs room", [onN1], [5, 9, 9], [/^n1 has .* beside the old ones. Free/]],
  ["volumes on one server add up", [onN1, onN1], [9, 20, 20], [/^n1 has/]],
  ["a copy needs room", [onN1], [9, 2, 3], [/^n3 has .* a copy of the volumes on n1/]],
  ["a server's own volumes and its copies add up", [onN1, onN2], [7, 7, 7], [/a copy of the volumes on n2/]],
])("%s", (_, members, freeGigabytes, expected) => {
  const rooms = new Map(freeGigabytes.map((free, at) => [`n${at + 1}`, { freeBytes: free * 1e9 }]));
  expect(roomProblems(members, rooms, [...rooms.keys()])).toEqual(expected.map((one) => expect.stringMatching(one)));
});

test.each([
  [5, "10Gi"],
  [7, "14Gi"],
  [9, "18Gi"],
  [30, "60Gi"],
])("a volume of 10Gi with %d GiB of data gets %s", (used, expected) => {
  const source = { metadata: { name: "data" }, spec: { capacity: { storage: "10Gi" } } } as unknown as Member["source"];
  expect(sizeFor(source, used * 2 ** 30)).toBe(expected);
});
