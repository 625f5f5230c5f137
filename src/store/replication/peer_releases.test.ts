import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { PeerReleases } from "./peer_releases.ts";

const silent = (instance: string) => ({ instance, build: "" });

test("a process is accepted until it reports an older release, and its successor is judged again", async () => {
  const clock = new VirtualClock();
  const releases = new PeerReleases(clock);
  expect(releases.refusalOf("key", silent("first"))).toBeUndefined();
  const answers = [undefined, undefined, "0.5.0"];
  const isRefused = releases.ask("key", async () => answers.shift());
  expect(await clock.complete(isRefused, 10_000)).toBe(true);
  expect(releases.refusalOf("key", silent("first"))).toContain("restart them together");
  expect(releases.refusedVersionOf("key")).toBe("0.5.0");

  expect(releases.refusalOf("key", silent("second"))).toBeUndefined();
  expect(await releases.ask("key", async () => "0.6.0")).toBe(false);
  expect(releases.refusedVersionOf("key")).toBeUndefined();
});

test("an answer that arrives after the peer has restarted is ignored", async () => {
  const releases = new PeerReleases(new VirtualClock());
  releases.refusalOf("key", silent("first"));
  const answer = Promise.withResolvers<string>();
  const isRefused = releases.ask("key", () => answer.promise);
  releases.refusalOf("key", silent("second"));
  answer.resolve("0.5.0");
  expect(await isRefused).toBe(false);
  expect(releases.refusalOf("key", silent("second"))).toBeUndefined();
});

test("a process whose handshake has a version is not asked", async () => {
  const releases = new PeerReleases(new VirtualClock());
  expect(releases.refusalOf("key", { instance: "first", build: "9.0.0" })).toBeUndefined();
  expect(await releases.ask("key", async () => "0.5.0")).toBe(false);
});
