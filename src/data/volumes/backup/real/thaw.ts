/** Thaws paused containers in time, whether or not Docker responds. */
import { z } from "zod";
import { type Clock, sleep } from "../../../../env/clock.ts";
import { DockerConnection } from "../../../../node/docker/real/connection.ts";
import { setCgroupFrozen } from "./cgroup_freezer.ts";

export interface ThawOptions {
  readonly dockerHost: string;
  readonly clock: Clock;
  readonly cgroupRoot?: string;
}

/** How long Docker gets before the cgroup is thawed without it. It grows with each attempt, for a slow host. */
export const dockerGraceMs = 3000;
const maxGraceMs = 15_000;

const InspectResponse = z.object({ State: z.object({ Paused: z.boolean() }) });

export async function isPaused(docker: DockerConnection, id: string): Promise<boolean> {
  try {
    return InspectResponse.parse(await docker.request("GET", `/containers/${id}/json`)).State.Paused;
  } catch (error) {
    if (error instanceof Error && "statusCode" in error && error.statusCode === 404) return false;
    throw error;
  }
}

/** Like Promise.all, but waits for every promise before it throws. */
export async function awaitAll<T>(work: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(work);
  return Promise.all(work);
}

/** Thaws the cgroups after `delayMs`, and again until it is cancelled, because a pause may still take effect. */
export function scheduleCgroupThaw({ clock, cgroupRoot }: ThawOptions, ids: readonly string[], delayMs: number) {
  let hasRun = false;
  const run = () => {
    hasRun = true;
    for (const id of ids) setCgroupFrozen(id, false, cgroupRoot);
    timer = clock.schedule(dockerGraceMs, run);
  };
  let timer = clock.schedule(delayMs, run);
  return { hasRun: () => hasRun, cancel: () => timer.cancel() };
}

/**
 * Thaws the containers within seconds, and returns how many of them Docker had as paused. Throws if Docker has not
 * recorded the thaw after `retryForMs`. The processes then run, but Docker rejects an exec.
 */
export async function thawContainers(options: ThawOptions, ids: readonly string[], retryForMs: number) {
  const { dockerHost, clock, cgroupRoot } = options;
  const docker = new DockerConnection(dockerHost, clock);
  const deadlineMs = clock.monotonicMs() + retryForMs;
  const thaw = async (id: string) => {
    let wasPaused = false;
    let wasRunning = false;
    for (let attempt = 1; ; attempt++) {
      const fallback = scheduleCgroupThaw(options, [id], Math.min(attempt * dockerGraceMs, maxGraceMs));
      try {
        if (await isPaused(docker, id)) {
          wasPaused = true;
          // runc resumes only a frozen cgroup, and nothing else clears Docker's "paused".
          if (attempt > 1) setCgroupFrozen(id, true, cgroupRoot);
          await docker.request("POST", `/containers/${id}/unpause`);
          return true;
        }
        // Ask twice, because a Docker that has just recovered may not have reached an earlier pause request yet.
        if (wasRunning) return wasPaused;
        wasRunning = true;
        setCgroupFrozen(id, false, cgroupRoot);
      } catch (error) {
        setCgroupFrozen(id, false, cgroupRoot);
        if (clock.monotonicMs() >= deadlineMs) throw error;
      } finally {
        fallback.cancel();
      }
      await sleep(clock, Math.min(attempt * 1000, maxGraceMs));
    }
  };
  return (await awaitAll(ids.map(thaw))).filter(Boolean).length;
}
