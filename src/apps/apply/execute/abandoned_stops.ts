/** The leader's loop that starts the writers that a command has stopped and left, as after Ctrl-C or a power cut. */
import type { Client } from "../../../client/client.ts";
import { runController } from "../../../client/controller.ts";
import { EventRecorder } from "../../../client/events.ts";
import { Informer } from "../../../client/informer.ts";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import type { Clock } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { type Deployment, deploymentKind } from "../../../kinds/apps/deployment.ts";
import type { ConfigMap } from "../../../kinds/core/config_map.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel, stoppedForAnnotation } from "../../../wherry_api/deploy/compose_label.ts";
import { pauseOf } from "../../../wherry_api/deploy/databases.ts";
import { objectName } from "../../compose/project/names.ts";
import type { DeployContext, DeployEvent } from "../../model/api/context.ts";
import { releasesKey } from "../../model/record/keys.ts";
import { appliedReleases, parseReleases } from "../../model/releases/release.ts";

interface Options {
  readonly client: Client;
  readonly api: RestClient;
  /** The ConfigMaps of the deployment records. */
  readonly records: Pick<Informer<ConfigMap>, "on">;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

/** Each command that still runs keeps one waiting. */
const workers = 16;
/** After a power cut, the database may still be recovering. */
const settleMs = 5 * 60_000;
/** Most deploys have ended after this time, so their lock needs no polling. */
const deployMs = 5000;
const stepPollMs = 3000;

export async function endAbandonedStops(options: Options, signal: AbortSignal): Promise<void> {
  const { api, clock, log, records } = options;
  const deployments = new Informer(deploymentKind, { ...options, select: { labelSelector: composeProjectLabel } });
  const events = new EventRecorder({ ...options, component: "wherry" });
  /** The keys are NAMESPACE/APP. */
  const queue = new WorkQueue(clock);
  const keyOf = ({ metadata }: Observed<Deployment>) =>
    `${metadata.namespace}/${metadata.labels?.[composeProjectLabel]}`;
  const onDeployment = (deployment: Observed<Deployment>) => {
    if (pauseOf(deployment) !== undefined) queue.add(keyOf(deployment));
  };
  // A step can stop a workload of any kind, but only during a release that is not deployed yet, or a restore of files.
  const onRecord = async (record: Observed<ConfigMap>) => {
    const [release] = appliedReleases(parseReleases(record.data?.[releasesKey]));
    const isRestoring = record.metadata.annotations?.[stoppedForAnnotation] !== undefined;
    if (!isRestoring && (release === undefined || release.outcome === "deployed")) return;
    const id = await import("../../model/record/store.ts")
      .then(({ parseRecord }) => parseRecord(record)?.id)
      .catch(() => {});
    if (id !== undefined && id.namespace === record.metadata.namespace)
      queue.addAfter(`${id.namespace}/${objectName(id.name)}`, deployMs);
  };
  deployments.on({ add: onDeployment, update: onDeployment });
  records.on({ add: (record) => void onRecord(record), update: (record) => void onRecord(record) });

  const reconcile = async (key: string) => {
    const { resumeHolderIdentity, waitUntilUnlocked, withLock } = await import("../workloads/lock.ts");
    const { findStoppedForSteps, resumeAfterSteps } = await import("../workloads/resume.ts");
    const { endPauses } = await import("../databases/pause.ts");
    const [namespace = "", name = ""] = key.split("/");
    const id = { namespace, name };
    const findPaused = () =>
      deployments.list(namespace).find((one) => keyOf(one) === key && pauseOf(one) !== undefined);
    let paused = findPaused();
    const report = (event: DeployEvent) => {
      if (!("text" in event)) return;
      if (paused === undefined) log.info(event.text, id);
      else events.report(paused, event.type === "note" ? "Warning" : "Normal", "DatabasePause", event.text);
    };
    const context = { api, clock, signal, report, holder: resumeHolderIdentity };
    await waitUntilUnlocked(context, id);
    paused = findPaused();
    const stopped = await findStoppedForSteps(context, id);
    const end = async (locked: DeployContext) => {
      if (paused !== undefined) await endPauses(locked, id, settleMs);
      for (const { service } of stopped) await resumeAfterSteps(locked, service);
    };
    if (paused !== undefined || stopped.some(({ mayStart }) => mayStart))
      await withLock(context, id, end, { takesOver: false });
    return { requeueAfterMs: stopped.length > 0 ? stepPollMs : undefined };
  };

  await Promise.all([
    deployments.run(signal),
    runController({ ...options, name: "pause", queue, synced: [deployments.synced], workers, reconcile }, signal),
  ]);
}
