/**
 * Starts the services that a deploy has stopped for a one-shot step (../execute/one_shots.ts), and has not replaced.
 */
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { objectName } from "../../compose/project/names.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { LiveObject, Target } from "../../model/objects/manifest.ts";
import { startPatch, stepsThatStopped } from "../../model/objects/stopped.ts";
import { isKind, projectOf } from "../../model/objects/workloads.ts";
import { readinessOf } from "../../model/readiness/judge.ts";
import { readWorkloads } from "../../model/readiness/workloads.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { listWorkloads } from "../../model/releases/pods.ts";
import { patchWorkload } from "./run_steps.ts";
import { waitForOldVolumeWriters } from "./writers.ts";

/** Returns the name of a step that the service was stopped for, and that may still use its data. */
async function findRunningStep({ api, clock }: DeployContext, { namespace, object }: LiveObject) {
  const refs = stepsThatStopped(object).map((step) => {
    const [kind = "", name = ""] = step.split("/");
    return { apiVersion: kind.endsWith("Job") ? "batch/v1" : "apps/v1", kind, namespace, name };
  });
  return (await readWorkloads(api, refs, clock.now())).find((step) => {
    const { stage, failure } = readinessOf(step, clock.now());
    return stage !== "completed" && stage !== "idle" && failure?.type !== "final";
  })?.ref.name;
}

/**
 * Starts the service if a deploy has stopped it and its steps have ended. Otherwise returns the step that is still
 * running, if any. The caller must hold the deploy lock.
 */
export async function resumeAfterSteps(context: DeployContext, target: Target): Promise<string | undefined> {
  const { kind, namespace, name } = target;
  const found = await findObject(context.api, resourcePath(kind, namespace, name));
  if (found === undefined || stepsThatStopped(found).length === 0) return undefined;
  const live = { kind, namespace, name, object: { ...found, kind: kind.kind } };
  const step = await findRunningStep(context, live);
  if (step !== undefined) return step;
  // The pod of a step that was stopped or deleted may still be shutting down.
  await waitForOldVolumeWriters(context, live, live.object);
  await patchWorkload(context, live, startPatch(live.object));
  await context.report({ type: "progress", text: `starting the previous version of ${name} again` });
  return undefined;
}

/** Returns the app's services that a deploy has stopped, each with whether its steps have ended. */
export async function findStoppedForSteps(
  context: DeployContext,
  id: Pick<DeploymentId, "namespace" | "name">,
): Promise<{ readonly service: LiveObject; readonly mayStart: boolean }[]> {
  const stopped = (await listWorkloads(context.api, id.namespace)).objects.filter(
    (one) =>
      // A ReplicaSet has a copy of its Deployment's annotations.
      !isKind(one, "ReplicaSet") &&
      stepsThatStopped(one.object).length > 0 &&
      objectName(projectOf(one) ?? "") === objectName(id.name),
  );
  return Promise.all(
    stopped.map(async (service) => ({ service, mayStart: (await findRunningStep(context, service)) === undefined })),
  );
}
