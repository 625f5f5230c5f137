/**
 * The leader's part in trials, for releases that nobody follows, such as those of `compose up`. It only marks them. It
 * never rolls back, because it does not have the deploying user's identity.
 * It also starts the services that an unfinished or failed deploy has left stopped (../execute/resume.ts).
 */
import type { Informer } from "../../../client/informer.ts";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { ConfigMap } from "../../../kinds/core/config_map.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { DeployEvent } from "../context.ts";
import { releasesKey } from "../record/keys.ts";
import { appliedReleases, isOnTrial, parseReleases } from "../releases/release.ts";

export interface MonitorOptions {
  /** The ConfigMaps of the deployment records. */
  readonly records: Pick<Informer<ConfigMap>, "on">;
  readonly api: RestClient;
  readonly clock: Clock;
  readonly log: Log;
}

const intervalMs = 16_000;
/** Most deploys have ended after this time, so their lock needs no polling. */
const resumeDelayMs = 5000;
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
   * from the client's clock.
   */
  readonly atMs: number;
}

/** Resolves when `signal` is aborted and the last check has ended. */
export async function monitorTrials(options: MonitorOptions, signal: AbortSignal): Promise<void> {
  const { records, clock } = options;
  const trialsByUid = new Map<string, OpenTrial>();
  let changed = Promise.withResolvers<void>();
  /** For each record, the last of its queued attempts to resume services. */
  const resuming = new Map<string, Promise<void>>();
  const queued = new Set<string>();
  const queueResume = (record: Observed<ConfigMap>) => {
    const { uid } = record.metadata;
    if (queued.has(uid)) return;
    queued.add(uid);
    const attempt = async () => {
      await resuming.get(uid);
      await sleep(clock, resumeDelayMs, signal);
      queued.delete(uid);
      await resumeServices(options, record, signal);
      if (!queued.has(uid)) resuming.delete(uid);
    };
    resuming.set(uid, attempt());
  };
  const update = (record: Observed<ConfigMap>) => {
    const { uid } = record.metadata;
    const [release] = appliedReleases(parseReleases(record.data?.[releasesKey]));
    if (release !== undefined && release.outcome !== "deployed") queueResume(record);
    const isFollowedBySource = release?.source !== undefined && release.restores === undefined;
    if (release === undefined || !isOnTrial(release) || isFollowedBySource) trialsByUid.delete(uid);
    else if (trialsByUid.get(uid)?.number !== release.number)
      trialsByUid.set(uid, { record, number: release.number, atMs: clock.now() });
    changed.resolve();
  };
  records.on({
    add: update,
    update,
    delete: ({ metadata }) => trialsByUid.delete(metadata.uid),
  });
  signal.addEventListener("abort", () => changed.resolve(), { once: true });
  const recentTrials = () => [...trialsByUid.values()].filter(({ atMs }) => clock.now() - atMs < maxTrialMs);
  while (!signal.aborted) {
    if (recentTrials().length === 0) {
      changed = Promise.withResolvers();
      await changed.promise;
      continue;
    }
    await sleep(clock, intervalMs, signal);
    for (const trial of recentTrials()) if (!signal.aborted) await tryCheckTrial(options, trial, signal);
  }
  await Promise.all(resuming.values());
}

async function resumeServices(options: MonitorOptions, record: Observed<ConfigMap>, signal: AbortSignal) {
  const { api, clock, log } = options;
  for (const untilMs = clock.monotonicMs() + maxTrialMs; !signal.aborted; await sleep(clock, intervalMs, signal))
    try {
      const { parseRecord } = await import("../record/store.ts");
      const { resumeAbandoned } = await import("../execute/resume.ts");
      const id = parseRecord(record)?.id;
      if (id === undefined || id.namespace !== record.metadata.namespace) return;
      const report = (event: DeployEvent) => void ("text" in event && log.info(event.text, { ...id }));
      return await resumeAbandoned({ api, clock, signal, report }, id);
    } catch (error) {
      const isLast = clock.monotonicMs() >= untilMs && error instanceof StatusError && error.code < 429;
      log.debug("cannot start the services that a deploy has stopped", { error: describeError(error) });
      if (isLast) return;
    }
}

async function tryCheckTrial(options: MonitorOptions, trial: OpenTrial, signal: AbortSignal): Promise<void> {
  try {
    const { parseRecord } = await import("../record/store.ts");
    const { advanceCurrentTrial, unattendedTimeoutMs } = await import("./driver.ts");
    const id = parseRecord(trial.record)?.id;
    const timing = { appliedAtMs: trial.atMs, timeoutMs: unattendedTimeoutMs };
    if (id !== undefined) await advanceCurrentTrial({ ...options, signal }, id, timing, trial.number);
  } catch (error) {
    options.log.debug("cannot check the pods of a release; retrying", { error: describeError(error) });
  }
}
