/** One scheduled backup: write, verify, then prune. */
import { ownerOf } from "../../backup/names.ts";
import { type PruneResult, prune } from "../../backup/prune.ts";
import { saveBackup } from "../../backup/save.ts";
import { type BackupSchedule, destinationAt, scheduleIdOf } from "../../backup/schedule.ts";
import type { Client } from "../../client/client.ts";
import { sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";

export interface BackupSources extends Pick<Env, "clock" | "log" | "disk" | "httpClient"> {
  readonly client: Client;
  /** backup/archive.ts */
  readonly archive: () => AsyncIterable<Uint8Array>;
  /** The store's cluster ID: the same on every server, and new after a restore. */
  readonly incarnation: () => string;
}

export interface Attempt {
  readonly schedule: BackupSchedule;
  readonly signal: AbortSignal;
  /** To be called whenever data was moved. */
  readonly progressed: () => void;
  /** The schedule as it is stored now, or undefined if it was changed or turned off. */
  readonly reread: () => Promise<BackupSchedule | undefined>;
}

export interface BackupResult {
  readonly name: string;
  readonly pruned?: PruneResult;
}

/** For scrypt: a tenth of a second and 32 MiB, because the server has other work to do. */
const workFactor = 15;

export async function runScheduledBackup(sources: BackupSources, attempt: Attempt): Promise<BackupResult> {
  const { client, clock } = sources;
  const { schedule, signal } = attempt;
  const { to, seal, s3 } = schedule;
  const incarnation = sources.incarnation();
  const { metadata } = await client.get(namespaceKind, { name: "kube-system" });
  const owner = ownerOf(metadata.uid, incarnation, scheduleIdOf(schedule));
  const place = destinationAt(to, s3, sources, signal);
  const { name } = await saveBackup({
    archive: sources.archive(),
    encryption: "passphrase" in seal ? { ...seal, workFactor } : seal,
    destination: place,
    nowMs: clock.now(),
    owner,
    yieldToOthers: () => {
      signal.throwIfAborted();
      attempt.progressed();
      return sleep(clock, 0);
    },
  });
  // --keep may have been raised during the upload.
  const current = await attempt.reread();
  if (current === undefined) return { name };
  return { name, pruned: await prune(place, { schedule: current, owner, incarnation, latest: name }, signal) };
}
