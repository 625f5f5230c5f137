import { describe } from "bun:test";
import { resticContract } from "../../data/volumes/repository/restic_contract.ts";
import type { Clock } from "../../env/clock.ts";
import { SeededRandom } from "../random.ts";
import { SimulatedDisk } from "./disk.ts";
import { readTree } from "./file_trees.ts";
import { SimPodFiles } from "./host.ts";
import { SimRestic } from "./restic.ts";

const instantClock: Clock = {
  now: () => 0,
  monotonicMs: () => 0,
  schedule(_delayMs, callback) {
    queueMicrotask(callback);
    return { cancel: () => undefined };
  },
};

describe("the simulated restic", () => {
  const files = new SimPodFiles();
  const random = new SeededRandom(1);
  const restic = new SimRestic({ clock: instantClock, random, files, disk: new SimulatedDisk({ random }) });
  resticContract(() => ({
    restic,
    destination: "/backups",
    directory: "/srv",
    write: (path, text) => files.writeFile(path, Buffer.from(text), 0o644),
    readFiles: async (root) =>
      Object.fromEntries(Object.entries(readTree(files, root)).flatMap(([path, text]) => (text ? [[path, text]] : []))),
  }));
});
