import { describe, expect, test } from "bun:test";
import { poolContract } from "../../data/volumes/pool/pool_contract.ts";
import { SimPodFiles } from "./host.ts";
import { SimPool } from "./pool.ts";

function simulatedNode(nodeName: string) {
  const files = new SimPodFiles();
  const pool = new SimPool(files, { root: "/pool", nodeName, now: () => 0 });
  return {
    pool,
    write: async (volume: string, name: string, text: string) => pool.write(volume, name, text),
    writeInDirectory: (directory: string, name: string, text: string) =>
      files.writeFile(`${directory}/${name}`, new TextEncoder().encode(text), 0o644),
    read: async (volume: string, snapshot?: string) => pool.read(volume, snapshot),
    createNestedSubvolume: async (volume: string, name: string) =>
      void pool.nestedSubvolumesByVolume.set(volume, [name]),
  };
}

describe("the simulated btrfs pool", () => {
  const nodes = [simulatedNode("a"), simulatedNode("b")] as const;
  poolContract(
    () => nodes,
    async () => {
      const small = simulatedNode("small");
      small.pool.capacityBytes = 2 ** 20;
      return small;
    },
  );

  test("a power cut undoes the writes that were not synced", async () => {
    const { pool } = simulatedNode("a");
    await pool.create("v", 100);
    pool.write("v", "synced", "one", { sync: true });
    pool.write("v", "synced", "two");
    pool.write("v", "unsynced", "three");
    pool.cutPower();
    expect(pool.read("v")).toEqual({ synced: "one" });
  });
});
