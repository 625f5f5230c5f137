/** Records when this server did not run. If all servers are off, nobody else can. */

import { z } from "zod";
import { sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import type { ContainerRuntime } from "../../node/container/runtime.ts";
import { incidentEntry } from "../history/incident_entries.ts";
import type { IncidentStore } from "./incident_store.ts";

export interface StopOptions extends Pick<Env, "clock" | "disk" | "log"> {
  readonly readHostInfo: () => Promise<{ readonly bootId: string }>;
  readonly containerRuntime: (clusterUid: string) => Pick<ContainerRuntime, "list">;
  readonly incidents: IncidentStore;
  readonly directory: string;
  readonly nodeName: string;
  readonly clusterUid: string;
}

/** The start of a power cut is known only to within this time. */
const markIntervalMs = 120_000;
/** A shorter stop that leaves the containers running, such as an upgrade, is not worth telling. */
const minStopMs = 300_000;
const retryMs = 5000;
const Mark = z.object({ atMs: z.number(), bootId: z.string() });
/** The mark is overwritten in place, which takes one block. A torn one is ignored. */
const markBytes = 128;

/** Must start before the kubelet, which replaces the stopped containers. Runs until `signal` is aborted. */
export async function recordStops(options: StopOptions, signal: AbortSignal): Promise<void> {
  const { clock, disk, log, directory, incidents } = options;
  const path = `${directory}/last-alive`;
  const { bootId } = await options.readHostInfo();
  const stop = await findStop(options, path, bootId);
  // The mark stays as it is until the stop is recorded, which needs a quorum.
  while (stop !== undefined && !signal.aborted) {
    const failure = await incidents.end(stop).catch(describeError);
    if (failure === undefined) break;
    await sleep(clock, retryMs, signal);
    if (signal.aborted) return;
  }
  const writeMark = async () => {
    await disk.makeDirectory(directory);
    const file = await disk.open(path, { create: true });
    try {
      if ((await file.size()) === 0) await disk.syncDirectory(directory);
      await file.write(0, new TextEncoder().encode(JSON.stringify({ atMs: clock.now(), bootId }).padEnd(markBytes)));
      await file.sync();
    } finally {
      await file.close();
    }
  };
  for (let isLast = false; !isLast; await sleep(clock, markIntervalMs, signal)) {
    isLast = signal.aborted;
    await writeMark().catch((error: unknown) => log.debug("cannot note the time", { error: describeError(error) }));
  }
}

async function findStop(options: StopOptions, path: string, bootId: string) {
  const { clock, disk, nodeName: name } = options;
  const endMs = clock.now();
  const mark = await disk
    .readFile(path)
    .then((bytes) => Mark.parse(JSON.parse(new TextDecoder().decode(bytes))))
    .catch(() => undefined);
  if (mark === undefined || mark.atMs >= endMs) return undefined;
  const isOutage = mark.bootId !== bootId || (await hasLostContainers(options, endMs).catch(() => false));
  if (!isOutage && endMs - mark.atMs < minStopMs) return undefined;
  const stop = { id: "ServerStop", namespace: "", name, text: "", isOutage, startMs: mark.atMs, endMs };
  return incidentEntry("ServerStop", name, stop);
}

async function hasLostContainers({ containerRuntime, clusterUid }: StopOptions, beforeMs: number): Promise<boolean> {
  const { sandboxes } = await containerRuntime(clusterUid).list();
  const earlier = sandboxes.filter(({ createdAtMs }) => createdAtMs < beforeMs);
  return earlier.length > 0 && earlier.every(({ state }) => state !== "running");
}
