import { expect, test } from "bun:test";
import { oomScore } from "./config.ts";

/** A process on a host with 1000 MB: its `oom_score_adj`, and the megabytes that it uses. */
type Process = readonly [number, number];
const onHost = (usedMb: number, adjustment = 0): Process => [adjustment, usedMb];
const inPod = (usedMb: number, requestedMb = 0): Process => [
  oomScore({ resources: { requests: { memory: `${requestedMb}M` } } }, requestedMb ? "Burstable" : "BestEffort", 1e9),
  usedMb,
];
/** The kernel kills the process with the highest sum of its adjustment and its share of the memory in thousandths. */
const badness = ([adjustment, usedMb]: Process) => adjustment + usedMb;

test.each([
  ["a program on the host that leaks, before an app", onHost(400), inPod(150)],
  ["a program on the host that leaks, before a database with a request", onHost(300), inPod(400, 400)],
  ["an app that leaks, before a program on the host", inPod(400), onHost(450)],
  ["an app that leaks, before a larger database within its request", inPod(200), inPod(500, 500)],
  ["a container above its request, before a larger one within it", inPod(200, 100), inPod(300, 300)],
  ["a build, before an app", onHost(10, 1000), inPod(800)],
  ["a container that requests all memory, before dockerd", inPod(50, 1000), onHost(100, -500)],
])("the kernel kills %s", (_, first, second) => {
  expect(badness(first)).toBeGreaterThan(badness(second));
});
