/** Measures one phase: the visitors' requests, the disk, and what was killed. */
import { describeError } from "../../src/env/log.ts";
import { diskWrittenBytes, mebibyte, memorySummary, swapWrittenBytes, vmstat } from "./counters.ts";
import { log, type Phase, phaseTable } from "./report.ts";
import type { Container, Server } from "./server.ts";
import type { Visitors } from "./visitors.ts";
import type { Page } from "./visits.ts";

export interface Scene {
  readonly server: Server;
  readonly visitors: Visitors;
  readonly busy: Page;
  readonly rare: readonly Page[];
}

export interface Work {
  readonly name: string;
  /** The app that the kernel should kill. */
  readonly victim?: string;
  /** Resolves to the phase's duration in seconds, if that is not the time that it took. */
  run(): Promise<unknown>;
}

function deathsBetween(before: readonly Container[], after: readonly Container[]): (Container & { count: number })[] {
  return after
    .map((now) => ({ ...now, count: now.deaths - (before.find(({ name }) => name === now.name)?.deaths ?? 0) }))
    .filter(({ count }) => count > 0);
}

/** A failure of the work is part of the result. */
export async function measure({ server, visitors, busy, rare }: Scene, { name, victim, run }: Work): Promise<Phase> {
  log(`phase: ${name}`);
  const errors: string[] = [];
  const note = (error: unknown) => void errors.push(describeError(error).slice(-2000));
  const containersBefore = await server.containers().catch(note);
  const before = {
    ms: performance.now(),
    disk: diskWrittenBytes(),
    swap: swapWrittenBytes(),
    kills: vmstat("oom_kill"),
  };
  await visitors.start(busy, rare);
  const ownSeconds = await run().catch(note);
  const seconds = (performance.now() - before.ms) / 1000;
  const perMinute = (bytes: number) => bytes / mebibyte / (seconds / 60);
  const diskMbPerMinute = perMinute(diskWrittenBytes() - before.disk);
  const swapMbPerMinute = perMinute(swapWrittenBytes() - before.swap);
  const traffic = await visitors.stop();

  const containersAfter = await server.containers().catch(note);
  const deaths = containersBefore && containersAfter ? deathsBetween(containersBefore, containersAfter) : [];
  const casualties = deaths
    .filter(({ app }) => app !== victim)
    .map(({ name, count, lastReason }) => `${name} ended ${count} times, last with ${lastReason}`);
  // The kernel can also kill a worker process, after which no container restarts.
  const otherKills = vmstat("oom_kill") - before.kills - (victim === undefined ? 0 : 1);
  if (otherKills > 0) casualties.push(`the kernel killed ${otherKills} processes besides any leak`);
  if (!server.host.isRunning) casualties.push("Wherry exited");

  const phase = {
    ...{ name, victim, ...traffic, diskMbPerMinute, swapMbPerMinute, casualties },
    seconds: typeof ownSeconds === "number" ? ownSeconds : seconds,
    error: errors.length === 0 ? undefined : errors.join("\n"),
  };
  console.log(phaseTable([phase]));
  log(`  ${memorySummary()}`);
  return phase;
}
