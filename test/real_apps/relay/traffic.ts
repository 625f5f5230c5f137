/** Visits the site during an event, and measures what the visitors notice. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Visit } from "../../e2e/programs/new_visitors.ts";
import { eventually } from "../../e2e/support/command.ts";
import { root } from "../../e2e/support/node_under_test.ts";
import { domain, type Hosts, relayAddress } from "./hosts.ts";

export interface Outcome {
  readonly failures: number;
  /** From the time that the event returned, until the first answer after the last failure. */
  readonly recoverySeconds: number;
}

const program = join(root, "test", "e2e", "programs", "new_visitors.ts");
const steadyVisits = 50;

/** Prints the figures. `event` may resolve to the time from which the recovery counts (default: its end). */
export async function underTraffic(hosts: Hosts, event: () => Promise<number | undefined>): Promise<Outcome> {
  const enter = `--net=/var/run/netns/${hosts.publicNetwork.name}`;
  const args = [enter, process.execPath, program, hosts.rootCertificate, domain, relayAddress];
  const visitors = spawn("nsenter", args, { stdio: ["pipe", "pipe", "inherit"] });
  const closed = once(visitors, "close");
  const visits: Visit[] = [];
  createInterface(visitors.stdout).on("line", (line) => visits.push(JSON.parse(line)));
  const failed = () => visits.filter(({ problem }) => problem !== undefined);
  const servedSince = (timeMs: number) => {
    const sinceMs = Math.max(timeMs, ...failed().map(({ startMs }) => startMs));
    return visits.filter(({ startMs, problem }) => startMs > sinceMs && problem === undefined);
  };

  let returnMs: number;
  try {
    await eventually("the first visits", () => servedSince(0).length >= 10);
    returnMs = (await event()) ?? Date.now();
    const endMs = Date.now();
    await eventually("the site to serve steadily", () => servedSince(endMs).length >= steadyVisits, 180_000);
  } finally {
    visitors.stdin.end();
    await closed;
  }

  const recoverySeconds = (Math.min(...servedSince(returnMs).map(({ endMs }) => endMs)) - returnMs) / 1000;
  const served = visits.filter(({ problem }) => problem === undefined);
  const slowestMs = Math.max(...served.map(({ startMs, endMs }) => endMs - startMs));
  console.log(`  ${failed().length} of ${visits.length} visits failed, and the slowest answer took ${slowestMs} ms`);
  for (const [problem, group] of Map.groupBy(failed(), ({ problem }) => problem))
    console.log(`    ${group.length}: ${problem}`);
  console.log(`  serving after ${recoverySeconds.toFixed(1)} s`);
  return { failures: failed().length, recoverySeconds };
}
