import { expect, test } from "bun:test";
import { simulate } from "../../sim/simulation.ts";
import { ServerPool, type ServerPoolOptions } from "./server_pool.ts";

test("names are dialled only after the addresses have failed for some time, and until the next list", () =>
  simulate(1, async ({ clock, random, signal }) => {
    const dialled = new Set<string>();
    const send = async ({ url }: { url: string }) => {
      dialled.add(new URL(url).hostname);
      throw new Error("no route to host");
    };
    const log = { debug() {}, info() {}, warn() {} };
    const options = { clock, random, log, httpRelay: { send }, tls: () => ({}), hostId: "h" };
    const pool = new ServerPool(options as unknown as ServerPoolOptions, signal);
    const dialledWithin = async (durationMs: number) => {
      dialled.clear();
      await clock.advance(durationMs);
      return [...dialled].sort();
    };
    pool.setServers(["https://192.0.2.1:6443"], ["https://box:6443"]);
    expect(await dialledWithin(14_000)).toEqual(["192.0.2.1"]);
    expect(await dialledWithin(30_000)).toEqual(["192.0.2.1", "box"]);
    pool.setServers(["https://192.0.2.9:6443"], ["https://box:6443"]);
    expect(await dialledWithin(14_000)).toEqual(["192.0.2.9"]);
    pool.close();
    expect(await dialledWithin(60_000)).toEqual([]);
  }));
