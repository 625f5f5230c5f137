/** A soak test that shows whether Wherry's memory grows with the amount of work done. */
import { setTimeout as delay } from "node:timers/promises";
import { z } from "zod";
import { anonymousSize, type Measurement, print, processesOf, proportionalSetSize } from "../stats.ts";
import { image, runClient, wherryPath, withWherryNode } from "./nodes.ts";

export interface ChurnOptions {
  readonly rounds: number;
  /** The idle time after the last round. */
  readonly minutes: number;
  readonly installedDocker: boolean;
  readonly json: boolean;
}

const [jobs, updates] = [85, 14_400];
const settlingMs = 90_000;
const roundTimeoutMs = 3_600_000;

export function benchChurn({ rounds, minutes, installedDocker, json }: ChurnOptions): Promise<void> {
  return withWherryNode(installedDocker, async ({ title, host }) => {
    const megabytes = (size: (pid: number) => number) =>
      processesOf(wherryPath(host), host.directory).reduce((sum, pid) => sum + size(pid), 0) / 1e6;
    const measure = (name: string): Measurement => {
      const against = `${megabytes(anonymousSize).toFixed(0)} MB anonymous`;
      const value = megabytes(proportionalSetSize);
      console.error(`${name}: ${value.toFixed(0)} MB, ${against}`);
      return { name, value, unit: "MB", against };
    };
    await delay(settlingMs);
    const before = measure("before");
    const loaded: Measurement[] = [];
    const warnings = new Set<string>();
    for (let round = 1; round <= rounds; round++) {
      const seen = await runClient(host, "churn_client.ts", [image, String(jobs), String(updates)], roundTimeoutMs);
      for (const warning of z.array(z.string()).parse(seen)) warnings.add(warning);
      loaded.push(measure(`after ${round * jobs} Jobs and ${round * updates} updates`));
    }
    await delay(minutes * 60_000);
    const after = measure(`after ${minutes} min of rest`);
    for (const warning of warnings) console.error(`warning: ${warning}`);
    const ratio = { name: "ratio to the start", value: after.value / before.value, unit: "", against: "aim 1.25" };
    const events = { name: "Warning events", value: warnings.size, unit: "" };
    print(`${title}: PSS of the server and the proxy`, [before, ...loaded, after, ratio, events], json);
  });
}
