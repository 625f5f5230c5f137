/**
 * The leader's part in trials, for releases that nobody follows, such as those of `compose up`. It only marks them. It
 * never rolls back, because it does not have the deploying user's identity.
 */

import type { Informer } from "../../../client/informer.ts";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { ConfigMap } from "../../../kinds/core/config_map.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { CrashCount } from "../../model/readiness/crashes.ts";
import { releasesKey } from "../../model/record/keys.ts";
import { appliedReleases, hasYetToServe, isOnTrial, parseReleases } from "../../model/releases/release.ts";

export interface MonitorOptions {
  /** The ConfigMaps of the deployment records. */
  readonly records: Pick<Informer<ConfigMap>, "on">;
  readonly api: RestClient;
  readonly clock: Clock;
  readonly log: Log;
}

const intervalMs = 16_000;
/** A release is listed as unfinished until a step has seen it serve, so the first steps come sooner. */
const earlyIntervalMs = 4000;
const earlyMs = 30_000;
/**
 * The maximum time for which a release is monitored. It is longer than a Deployment's default progress deadline. If the
 * trial is still undecided after this time, the release is not checked again until the next deploy.
 */
const maxTrialMs = 20 * 60_000;

interface OpenTrial {
  readonly record: Observed<ConfigMap>;
  /** The release number. */
  readonly number: number;
  /**
   * When this leader first saw that the release was applied. The release's own timestamp is not used, because it comes
   * from the client's clock. It starts again for as long as a release that has not served is stopped.
   */
  atMs: number;
  /** Until when its steps come sooner. */
  earlyUntilMs: number;
  crashes?: CrashCount;
}

/** Resolves when `signal` is aborted and the last check has ended. */
export async function monitorTrials(options: MonitorOptions, signal: AbortSignal): Promise<void> {
  const { records, clock } = options;
  const trialsByUid = new Map<string, OpenTrial>();
  let changed = Promise.withResolvers<void>();
  const update = (record: Observed<ConfigMap>) => {
    const { uid } = record.metadata;
    const [release] = appliedReleases(parseReleases(record.data?.[releasesKey]));
    const isFollowedBySource = release?.source !== undefined && release.restores === undefined;
    if (release === undefined || !isOnTrial(release) || isFollowedBySource) trialsByUid.delete(uid);
    else if (trialsByUid.get(uid)?.number !== release.number)
      trialsByUid.set(uid, { record, number: release.number, atMs: clock.now(), earlyUntilMs: clock.now() + earlyMs });
    const trial = trialsByUid.get(uid);
    if (trial && release && !hasYetToServe(release)) trial.earlyUntilMs = 0;
    changed.resolve();
  };
  records.on({
    add: update,
    update,
    delete: ({ metadata }) => trialsByUid.delete(metadata.uid),
  });
  signal.addEventListener("abort", () => changed.resolve(), { once: true });
  const recentTrials = () => [...trialsByUid.values()].filter(({ atMs }) => clock.now() - atMs < maxTrialMs);
  for (let dueAtMs = 0; !signal.aborted;) {
    if (recentTrials().length === 0) {
      changed = Promise.withResolvers();
      await changed.promise;
      dueAtMs = clock.monotonicMs() + intervalMs;
      continue;
    }
    await sleep(clock, earlyIntervalMs, signal);
    const isDue = clock.monotonicMs() >= dueAtMs;
    for (const trial of recentTrials())
      if (!signal.aborted && (isDue || clock.now() < trial.earlyUntilMs)) await tryCheckTrial(options, trial, signal);
    if (isDue) dueAtMs = clock.monotonicMs() + intervalMs;
  }
}

async function tryCheckTrial(options: MonitorOptions, trial: OpenTrial, signal: AbortSignal): Promise<void> {
  try {
    const { parseRecord } = await import("../../model/record/store.ts");
    const { advanceCurrentTrial, unattendedTimeoutMs } = await import("./driver.ts");
    const id = parseRecord(trial.record)?.id;
    trial.crashes ??= new (await import("../../model/readiness/crashes.ts")).CrashCount();
    const timing = { appliedAtMs: trial.atMs, timeoutMs: unattendedTimeoutMs, crashes: trial.crashes };
    const judgement = id && (await advanceCurrentTrial({ ...options, signal }, id, timing, trial.number));
    if (judgement?.awaitsStart) trial.atMs = options.clock.now();
  } catch (error) {
    options.log.debug("cannot check the pods of a release; retrying", { error: describeError(error) });
  }
}
