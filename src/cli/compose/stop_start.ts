/** Implements `compose stop`, `start` and `restart`, and prints progress in Docker Compose's format. */

import { reportMissingImageVolumeData } from "../../apps/apply/workloads/outcome.ts";
import { changeRunState, planRunStateOrThrow, type RunOptions } from "../../apps/deploy/lifecycle/stop_start.ts";
import type { DeployContext } from "../../apps/model/api/context.ts";
import { recordedServicesOf } from "../../apps/model/record/services.ts";
import type { RunRequest } from "../../apps/plan/facts/plan.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import { checkNotWrittenByDocker } from "./docker_project.ts";
import { withAllowFlagHints } from "./hazards.ts";
import { reportStep } from "./lifecycle.ts";
import { findImagesToPin } from "./pinned_images.ts";
import { awaitWorkloads, startTimeoutMs } from "./readiness.ts";
import type { ProjectObject, TargetProject } from "./target.ts";

export interface ServiceRequest
  extends Pick<RunRequest, "action" | "rerunsExited" | "graceSeconds" | "allow" | "isFresh"> {
  readonly workloads: readonly ProjectObject[];
}

const toRunRequest = ({ name: project, namespace }: TargetProject, request: ServiceRequest): RunRequest => ({
  ...request,
  project,
  namespace,
  workloads: request.workloads.map(({ name }) => name),
});

/**
 * Throws if a Docker Compose container on this host writes to the services' bind mounts. Such containers are not
 * visible in the Kubernetes API.
 */
async function checkNoDockerWriters(
  cli: Cli,
  { name }: TargetProject,
  { action, workloads }: ServiceRequest,
): Promise<void> {
  if (action === "stop") return;
  const directories = workloads
    .flatMap((workload) =>
      recordedServicesOf({ ...workload, object: { ...workload.object, kind: workload.kind.kind } }, []),
    )
    .flatMap(({ mounts }) => mounts)
    .flatMap(({ isWritable, backing }) => (isWritable && backing.type === "hostPath" ? backing.path : []));
  await checkNotWrittenByDocker(cli, name, directories);
}

/** Runs the checks of `stopOrStartServices` without changing anything. */
export async function checkCanStopOrStart(cli: Cli, target: TargetProject, request: ServiceRequest): Promise<void> {
  if (request.workloads.length === 0) return;
  await checkNoDockerWriters(cli, target, request);
  await withAllowFlagHints(planRunStateOrThrow(await deployContext(cli), toRunRequest(target, request)));
}

/** Stops or starts the services, and waits until they have stopped or their containers have started. */
export async function stopOrStartServices(
  cli: Cli,
  target: TargetProject,
  request: ServiceRequest,
  signal?: AbortSignal,
) {
  if (request.workloads.length === 0) return;
  await checkNoDockerWriters(cli, target, request);
  const context = await deployContext(cli);
  const report: DeployContext["report"] = (event) => (event.type === "object" ? undefined : context.report(event));
  const options: RunOptions = {
    isDeploy: request.action === "resume",
    // Start each service with the image that it last ran. The "resume" action is an exception, because it comes from
    // `compose up`, which must use the newest images.
    imagesFor: request.action === "resume" ? undefined : (starting) => findImagesToPin(cli, target, starting),
    async wrapStep({ type, target: { name } }, perform, signal) {
      await reportStep(cli, "Service", name, type === "stop" ? "Stopping" : "Starting");
      await perform();
      if (type === "start")
        await awaitWorkloads(cli, target, [name], { state: "started", timeoutMs: startTimeoutMs, signal });
      await reportStep(cli, "Service", name, type === "stop" ? "Stopped" : "Started");
    },
  };
  await withAllowFlagHints(changeRunState({ ...context, report, signal }, toRunRequest(target, request), options));
  // Warn if a started service has lost the data of its image's VOLUME paths. Skip this for "stop", which starts
  // nothing, and for "resume", because `compose up` prints the warning itself.
  if (request.action === "stop" || request.action === "resume") return;
  const { namespace } = target;
  await reportMissingImageVolumeData(
    context,
    request.workloads.map((each) => ({ ...each, namespace })),
  );
}
