/** The leader's loop that ends a pause whose command is gone, as after a power cut or a restore. */
import type { Client } from "../../../client/client.ts";
import { runController } from "../../../client/controller.ts";
import { EventRecorder } from "../../../client/events.ts";
import { Informer } from "../../../client/informer.ts";
import { keyOf } from "../../../client/object.ts";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import type { Clock } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { type Deployment, deploymentKind } from "../../../kinds/apps/deployment.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { pauseOf } from "../../../wherry_api/deploy/databases.ts";
import type { DeployEvent } from "../context.ts";

interface Options {
  readonly client: Client;
  readonly api: RestClient;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

/** Each pause whose command still runs keeps one waiting. */
const workers = 16;
/** After a power cut, the database may still be recovering. */
const settleMs = 5 * 60_000;

export async function endAbandonedPauses(options: Options, signal: AbortSignal): Promise<void> {
  const { api, clock } = options;
  const deployments = new Informer(deploymentKind, { ...options, select: { labelSelector: composeProjectLabel } });
  const events = new EventRecorder({ ...options, component: "wherry" });
  const queue = new WorkQueue(clock);
  const enqueue = (deployment: Observed<Deployment>) => {
    if (pauseOf(deployment) !== undefined) queue.add(keyOf(deployment));
  };
  deployments.on({ add: enqueue, update: enqueue });

  const reconcile = async (key: string) => {
    const deployment = deployments.byKey(key);
    if (deployment === undefined || pauseOf(deployment) === undefined) return;
    const { resumeHolderIdentity, waitUntilUnlocked, withLock } = await import("../execute/lock.ts");
    const { endPauses } = await import("./pause.ts");
    const { namespace = "", labels } = deployment.metadata;
    const id = { namespace, name: labels?.[composeProjectLabel] ?? "" };
    const report = (event: DeployEvent) => {
      if ("text" in event)
        events.report(deployment, event.type === "note" ? "Warning" : "Normal", "DatabasePause", event.text);
    };
    const context = { api, clock, signal, report, holder: resumeHolderIdentity };
    await waitUntilUnlocked(context, id);
    if (pauseOf(deployments.byKey(key)) === undefined) return;
    await withLock(context, id, (locked) => endPauses(locked, id, settleMs), { takesOver: false });
  };

  await Promise.all([
    deployments.run(signal),
    runController({ ...options, name: "pause", queue, synced: [deployments.synced], workers, reconcile }, signal),
  ]);
}
