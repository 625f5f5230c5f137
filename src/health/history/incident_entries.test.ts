import { expect, test } from "bun:test";
import { periodsWithoutLeader } from "./incident_entries.ts";

const stop = (name: string, startMs: number, endMs: number, isOutage = true) => ({
  id: "ServerStop",
  namespace: "",
  name,
  text: "",
  isOutage,
  startMs,
  endMs,
});
const periods = (stops: ReturnType<typeof stop>[], servers: number, hasAgents = false) =>
  periodsWithoutLeader(stops, { servers, hasAgents }).map(({ id, startMs, endMs }) => `${id} ${startMs}-${endMs}`);

test("a single server's stop is an outage only if its containers stopped too, and no agent ran others", () => {
  expect(periods([stop("n1", 1, 5), stop("n1", 7, 9, false)], 1)).toEqual(["ServersOff 1-5", "NotWatched 7-9"]);
  expect(periods([stop("n1", 1, 5)], 1, true)).toEqual(["NotWatched 1-5"]);
});

test("of three servers, one that stops leaves no gap, two leave one, and three are an outage until two are back", () => {
  expect(periods([stop("n1", 1, 5), stop("n2", 6, 9)], 3)).toEqual([]);
  expect(periods([stop("n1", 1, 8), stop("n2", 3, 9)], 3)).toEqual(["NotWatched 3-8"]);
  expect(periods([stop("n1", 1, 7), stop("n2", 2, 8), stop("n3", 3, 20)], 3)).toContain("ServersOff 3-8");
});
