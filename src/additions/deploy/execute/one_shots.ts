/**
 * Keeps a one-shot service, such as a migration, away from the old version of the services that write to its volumes.
 * Docker Compose stops every changed service before it starts any. Here only these writers stop early.
 */
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { lastImagesAnnotation, stoppedByDeploy } from "../../../wherry_api/deploy/compose_label.ts";
import type { DeployContext } from "../context.ts";
import { type CheckedPlan, type Decision, liveObject } from "../dry_run.ts";
import type { Manifest } from "../manifest.ts";
import { hasExited, podsOwnedBy } from "../plan/exited.ts";
import type { LiveObject } from "../plan/plan.ts";
import { mountsOfWorkload, overlapsData } from "../record/services.ts";
import { isActive, isKind } from "../record/workloads.ts";
import { waitForObject } from "../wait.ts";
import { hasJobFailed } from "../workload_status.ts";
import { patchWorkload } from "./run_steps.ts";
import { isFinished, startPatch, stopPatch } from "./stopped.ts";
import { stopTimeoutMs } from "./writers.ts";

export class OldWriters {
  readonly #context: DeployContext;
  readonly #checked: CheckedPlan;
  readonly #decisions: ReadonlyMap<Manifest, Decision>;
  /** Whether the workload's new version has been applied. */
  readonly #isApplied: (workload: Manifest) => boolean;
  /** The workloads that were stopped, each with the one-shot services that it was stopped for. */
  readonly #stopped = new Map<Manifest, Manifest[]>();

  constructor(context: DeployContext, checked: CheckedPlan, isApplied: (workload: Manifest) => boolean) {
    this.#context = context;
    this.#checked = checked;
    this.#isApplied = isApplied;
    this.#decisions = new Map(
      [...checked.decisions].flatMap(([step, decision]) => (step.type === "apply" ? [[step.manifest, decision]] : [])),
    );
  }

  /** If `workload` is a one-shot service, stops the old writers of its volumes and waits until their pods are gone. */
  async stopFor(workload: Manifest): Promise<void> {
    const { observed, isComposeProject } = this.#checked;
    const live = liveObject(observed, workload);
    if (!isComposeProject || !(isKind(workload, "Job") || (live && hasExited(observed, live)))) return;
    const mounts = mountsOfWorkload(workload);
    const writers = [...this.#decisions].flatMap(([manifest, { replacesPods }]) => {
      const old = { ...manifest, object: liveObject(observed, manifest) ?? {} };
      const writes = mountsOfWorkload(old).some((one) => one.isWritable && mounts.some((at) => overlapsData(at, one)));
      return manifest !== workload && replacesPods && writes && isActive(old) ? [{ manifest, old }] : [];
    });
    for (const { manifest, old } of writers.filter((one) => !this.#isApplied(one.manifest))) {
      if (!this.#stopped.has(manifest)) await this.#stop(old, workload);
      this.#stopped.set(manifest, [...(this.#stopped.get(manifest) ?? []), workload]);
    }
    for (const pod of writers.flatMap(({ old }) => podsOwnedBy(observed, old.object))) {
      const isGone = await waitForObject(
        this.#context,
        pod,
        stopTimeoutMs(pod.object),
        (now) => !now || isFinished(now),
      );
      if (!isGone)
        throw new Error(
          `it was not applied, because the pod ${pod.name} has not stopped and still uses its data. Its node may be down. For details, run: wherry get pods -o wide -n ${pod.namespace}`,
        );
    }
  }

  async #stop(old: LiveObject, oneShot: Manifest): Promise<void> {
    const text = `stopping ${old.name} before ${oneShot.name} uses its data`;
    await this.#context.report({ type: "progress", text });
    const patch = stopPatch(old.object);
    // Without the images of an earlier `stop`, this does not count as a user's stop (releases/stops.ts).
    const annotations = { ...patch?.metadata?.annotations, [lastImagesAnnotation]: stoppedByDeploy };
    await patchWorkload(this.#context, old, { ...patch, metadata: { annotations } });
  }

  /**
   * Starts the old version of each stopped service whose new version was not applied. It stays stopped if a one-shot
   * service is still using its data, or has converted the data for the new version.
   */
  async resumeUnreplaced(): Promise<void> {
    const { api, report } = this.#context;
    const read = ({ kind, namespace, name }: Manifest) => findObject(api, resourcePath(kind, namespace, name));
    for (const [writer, oneShots] of this.#stopped) {
      if (this.#isApplied(writer)) continue;
      let obstacle: string | undefined;
      for (const oneShot of oneShots.filter(this.#isApplied)) {
        const live = (await read(oneShot)) ?? {};
        if (hasJobFailed(live) || (isFinished(live) && this.#decisions.get(oneShot)?.isRerun)) continue;
        obstacle = `${oneShot.name} ${isFinished(live) ? "has run on its data" : "may still be using its data"}`;
      }
      const stopped = obstacle === undefined ? await read(writer) : undefined;
      if (stopped !== undefined) await patchWorkload(this.#context, writer, startPatch(stopped));
      await report(
        obstacle === undefined
          ? { type: "progress", text: `starting the previous version of ${writer.name} again` }
          : { type: "error", text: `${writer.name} stays stopped, because ${obstacle}. To start it, deploy again` },
      );
    }
  }
}
