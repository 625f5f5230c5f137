/** Reports the faults that show in no pod's status: a full disk, and a killed process whose container runs on. */
import type { Client } from "../../client/client.ts";
import type { EventRecorder } from "../../client/events.ts";
import { type Clock, rfc3339, sleepUntilNextTick } from "../../env/clock.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { diskFullReason, processKilledReason } from "../../wherry_api/cluster/event_history.ts";
import type { ObservedContainer } from "../container/runtime.ts";
import { type Cgroups, parseFlatKeyed } from "./cgroups.ts";
import { oomKillsOf } from "./container_stats.ts";
import type { DiskStats } from "./disk_stats.ts";
import type { KernelFiles } from "./kernel_files.ts";

export interface FaultReporterOptions {
  readonly client: Pick<Client, "create">;
  readonly clock: Clock;
  readonly events: Pick<EventRecorder, "report">;
  readonly cgroups: Pick<Cgroups, "version" | "readContainerFile">;
  readonly kernelFiles: Pick<KernelFiles, "read">;
  readonly disks: Pick<DiskStats, "fileSystem">;
  readonly nodeName: string;
  readonly dataDir: string;
  dockerRootDir(): Promise<string | undefined>;
  containers(): readonly ObservedContainer[];
}

const intervalMs = 10_000;
/** File systems refuse writes a little before they count no free block. */
const fullBelowBytes = 16 << 20;
/** A disk that stays full is reported again this often. */
const repeatMs = 240_000;

/** Runs until `signal` is aborted. Never throws. */
export async function reportFaults(options: FaultReporterOptions, signal: AbortSignal): Promise<void> {
  await Promise.all([reportKilledProcesses(options, signal), reportFullDisks(options, signal)]);
}

/** Reads the kernel's counter, because with cgroup v1 Docker's `oom` event also reaches the victim's neighbours. */
async function reportKilledProcesses(options: FaultReporterOptions, signal: AbortSignal): Promise<void> {
  const { clock, cgroups, events, kernelFiles } = options;
  const startedMs = clock.now();
  let known = new Map<string, number | undefined>();
  let earlierHostKills: readonly (number | undefined)[] = [];
  for (; !signal.aborted; await sleepUntilNextTick(clock, intervalMs, signal)) {
    // The kernel counts a kill for the host just before it does for the container, so two passes read every container.
    const hostKills = parseFlatKeyed(kernelFiles.read("/proc/vmstat")).oom_kill;
    const isQuiet = hostKills !== undefined && earlierHostKills.every((earlier) => earlier === hostKills);
    earlierHostKills = [hostKills, earlierHostKills[0]];
    const countOf = (id: string) => (isQuiet ? known.get(id) : undefined) ?? oomKillsOf(cgroups, id) ?? known.get(id);
    const running = options.containers().filter(({ state }) => state === "running");
    const counts = new Map(running.map(({ id }) => [id, countOf(id)]));
    for (const { id, name, pod, createdAtMs } of running) {
      // The kills from before this process started have been reported, or have no known time.
      const before = known.get(id) ?? (createdAtMs < startedMs ? Number.POSITIVE_INFINITY : 0);
      if ((counts.get(id) ?? 0) <= before) continue;
      const subject = { apiVersion: "v1", kind: "Pod", metadata: pod };
      const message = `a process of the container ${name} was killed for lack of memory`;
      events.report(subject, "Warning", processKilledReason, message, `spec.containers{${name}}`);
    }
    known = counts;
  }
}

/** Keeps the period until it is stored, because the store may be on the full disk. */
async function reportFullDisks(options: FaultReporterOptions, signal: AbortSignal): Promise<void> {
  const { client, clock, nodeName: name } = options;
  let full: { readonly startMs: number; endMs: number; reportedMs?: number } | undefined;
  for (; !signal.aborted; await sleepUntilNextTick(clock, intervalMs, signal)) {
    const isFull = await hasFullDisk(options);
    const nowMs = clock.now();
    if (isFull) full = { startMs: nowMs, ...full, endMs: nowMs };
    if (full === undefined || (isFull && nowMs - (full.reportedMs ?? 0) < repeatMs)) continue;
    const event = {
      metadata: { namespace: "default", generateName: `${name}.` },
      involvedObject: { kind: "Node", name },
      type: "Warning",
      reason: diskFullReason,
      message: `the disk of the node ${name} was full`,
      count: 1,
      firstTimestamp: rfc3339(full.startMs),
      lastTimestamp: rfc3339(full.endMs),
      source: { component: "kubelet", host: name },
    };
    if (await client.create(eventKind, event).catch(() => false))
      full = isFull ? { ...full, reportedMs: nowMs } : undefined;
  }
}

async function hasFullDisk({ disks, dataDir, dockerRootDir }: FaultReporterOptions): Promise<boolean> {
  const paths = [dataDir, (await dockerRootDir()) ?? dataDir];
  return (await Promise.all(paths.map((path) => disks.fileSystem(path)))).some(
    (disk) => disk !== undefined && (disk.availableBytes < fullBelowBytes || (disk.inodes > 0 && disk.freeInodes < 10)),
  );
}
