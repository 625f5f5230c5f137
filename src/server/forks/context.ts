/** Gives `data/forks` what only a server has: the backup destination, and the schedule's key. */

import type { RestClient } from "../../client/rest/api_connection.ts";
import { backupApiPath } from "../../data/backup/archive.ts";
import type { ForkContext } from "../../data/forks/context.ts";
import { volumeClusterFromApi } from "../../data/volumes/cluster.ts";
import type { Env } from "../../env/env.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { Destinations } from "../console/data/destinations.ts";
import { openBackupOf, SlowKeyError } from "../console/data/saved_backups.ts";

export function forkContext(
  api: RestClient,
  env: Pick<Env, "clock" | "random" | "disk" | "httpClient">,
  signal: AbortSignal,
  destinations = new Destinations(env),
): ForkContext {
  const { clock, random, disk } = env;
  const cluster = { ...volumeClusterFromApi(api, clock), api, random };
  const createArchive = (hasVolumeData: boolean) =>
    api.stream({ method: "GET", path: backupApiPath(hasVolumeData), accept: "*/*" }, signal);
  const withDecryptionLock = <T>(work: () => Promise<T>) => work();
  const backups = { ...cluster, disk, destinations, createArchive, stopSignal: signal, withDecryptionLock };
  return {
    ...cluster,
    signal,
    createArchive,
    withDestination: (schedule, work, timeoutMs) => destinations.runWithTimeout(schedule, work, timeoutMs),
    openArchive: (schedule, backup) =>
      openBackupOf(backups, schedule, { backup }).catch((error: unknown) => {
        if (error instanceof SlowKeyError || (error instanceof StatusError && error.code === 422)) return undefined;
        throw error;
      }),
  };
}
