/**
 * Keeps a one-shot service, such as a migration, away from the old version of the services that write to its volumes.
 * Docker Compose stops every changed service before it starts any. Here only these writers stop early.
 */
import { describeError } from "../../../env/log.ts";
import {
  lastImagesAnnotation,
  scheduledForLabel,
  stoppedByDeploy,
  stoppedForAnnotation,
} from "../../../wherry_api/deploy/compose_label.ts";
import { type CheckedPlan, type Decision, liveObject } from "../../check/dry_run.ts";
import { mountsBacking } from "../../check/outside_data/fills.ts";
import { type DeployContext, detailsHint } from "../../model/api/context.ts";
import { waitForObject } from "../../model/api/wait.ts";
import type { LiveObject, Manifest } from "../../model/objects/manifest.ts";
import { isFinished, stepsThatStopped } from "../../model/objects/stopped.ts";
import { isActive, isKind, projectOf } from "../../model/objects/workloads.ts";
import { mountsOfWorkload, overlapsData } from "../../model/record/services.ts";
import { hasExited, podsOwnedBy } from "../../plan/facts/exited.ts";
import { runningApp, servesBesideCommand } from "../../plan/facts/sql_databases.ts";
import { overlapsVersions } from "../../plan/rolling_updates.ts";
import { holdRequests } from "../workloads/hold.ts";
import { resumeAfterSteps } from "../workloads/resume.ts";
import { stopWriters } from "../workloads/stop_writers.ts";
import { stopTimeoutMs } from "../workloads/writers.ts";
import { promiseFiles } from "./fill.ts";

/** No workload has the kind "Fill", so this step has ended for the next holder of the lock. */
const fillStep = "Fill/files";

export class OldWriters {
  readonly #context: DeployContext;
  readonly #checked: CheckedPlan;
  readonly #decisions: ReadonlyMap<Manifest, Decision>;
  /** Whether the workload's new version has been applied. */
  readonly #isApplied: (workload: Manifest) => boolean;
  readonly #beforeStop: ((workload: Manifest) => Promise<void>) | undefined;
  /** The workloads that were stopped, each with the one-shot services that it was stopped for, as KIND/NAME. */
  readonly #stopped = new Map<Manifest, readonly string[]>();
  /** The services whose files are promised to new volumes. */
  readonly #promised = new Set<string>();

  constructor(
    context: DeployContext,
    checked: CheckedPlan,
    isApplied: (workload: Manifest) => boolean,
    beforeStop?: (workload: Manifest) => Promise<void>,
  ) {
    this.#beforeStop = beforeStop;
    this.#context = context;
    this.#checked = checked;
    this.#isApplied = isApplied;
    this.#decisions = new Map(
      [...checked.decisions].flatMap(([step, decision]) => (step.type === "apply" ? [[step.manifest, decision]] : [])),
    );
  }

  /** If `workload` mounts a volume that is to be filled, stops the service that has the files. */
  async stopToFill(workload: Manifest, release: number | undefined): Promise<void> {
    const { fills = [] } = this.#checked;
    for (const { service, source, backing } of fills) {
      const writer = [...this.#decisions.keys()].find((one) => isKind(one, "Deployment") && one.name === source.name);
      if (writer === undefined || this.#promised.has(service) || !mountsBacking(workload, backing)) continue;
      const [first, ...others] = fills.filter((one) => one.service === service);
      if (first !== undefined) await promiseFiles(this.#context, [first, ...others], release);
      this.#promised.add(service);
      if (!isActive(source) || this.#stopped.has(writer)) continue;
      const step = isKind(workload, "Job") ? `Job/${workload.name}` : fillStep;
      const text = `stopping ${source.name} to copy its files into the new volume`;
      await stopWriters(this.#context, [source], { prepare: () => this.#prepareStop(writer, source, step, text) });
    }
  }

  /** If `workload` is a one-shot service, stops the old writers of its volumes and waits until their pods are gone. */
  async stopFor(workload: Manifest): Promise<void> {
    const { observed, isComposeProject } = this.#checked;
    const live = liveObject(observed, workload);
    if (!isComposeProject || !(isKind(workload, "Job") || (live && hasExited(observed, live)))) return;
    const running = runningApp(observed, workload.namespace, projectOf(workload));
    const next = this.#checked.plan.record?.services ?? [];
    const keepsRunning = ({ name, object }: LiveObject) => {
      const service = object.metadata?.labels?.[scheduledForLabel] ?? name;
      const overlaps = [...this.#decisions.keys()].some((one) => one.name === service && overlapsVersions(one));
      return overlaps || servesBesideCommand(workload.object, running, next, service);
    };
    const mounts = mountsOfWorkload(workload);
    const sharesData = (other: LiveObject) =>
      mountsOfWorkload(other).some((one) => one.isWritable && mounts.some((at) => overlapsData(at, one)));
    const writers = [...this.#decisions].flatMap(([manifest, { replacesPods }]) => {
      const old = { ...manifest, object: liveObject(observed, manifest) ?? {} };
      const isMeantToRun = isActive(old) || stepsThatStopped(old.object).length > 0;
      const mustStop = manifest !== workload && replacesPods && sharesData(old) && !keepsRunning(manifest);
      return mustStop && isMeantToRun ? [{ ...old, manifest }] : [];
    });
    const removedSchedules = this.#checked.plan.steps.flatMap((step) =>
      step.type === "delete" && isKind(step.target, "CronJob") && sharesData(step.target) && !keepsRunning(step.target)
        ? [step.target]
        : [],
    );
    const unreplaced = writers.filter(({ manifest }) => !this.#isApplied(manifest));
    await stopWriters(this.#context, unreplaced, {
      awaitedSchedules: removedSchedules,
      prepare: (old) => {
        const text = `stopping ${old.name} before ${workload.name} uses its data`;
        return this.#prepareStop(old.manifest, old, `${workload.kind.kind}/${workload.name}`, text);
      },
    });
    // A writer that was replaced already may still have old pods.
    for (const pod of writers.flatMap((old) => (unreplaced.includes(old) ? [] : podsOwnedBy(observed, old.object))))
      if (!(await waitForObject(this.#context, pod, stopTimeoutMs(pod.object), (now) => !now || isFinished(now))))
        throw new Error(
          `it was not applied, because the container ${pod.name} has not stopped and still uses its data. Its server may be down${detailsHint(this.#context, `wherry get pods -o wide -n ${pod.namespace}`)}`,
        );
  }

  async #prepareStop(writer: Manifest, old: LiveObject, step: string, text: string): Promise<Record<string, string>> {
    if (!this.#stopped.has(writer) && isActive(old)) await this.#context.report({ type: "progress", text });
    const earlier = this.#stopped.get(writer) ?? stepsThatStopped(old.object);
    const steps = [...new Set([...earlier, step])];
    await this.#beforeStop?.(writer);
    await holdRequests(this.#context, this.#checked, writer);
    this.#stopped.set(writer, steps);
    return { [lastImagesAnnotation]: stoppedByDeploy, [stoppedForAnnotation]: steps.join() };
  }

  /** What a user who interrupts the deploy now must know. */
  interruptionNotes(): string[] {
    return [...this.#stopped].flatMap(([writer, steps]) => {
      if (this.#isApplied(writer)) return [];
      const names = steps.flatMap((step) => (step === fillStep ? [] : step.replace(/.*\//, ""))).join(" and ");
      return names === ""
        ? `${writer.name} was stopped to copy its files into the new volume. The server starts the previous version of ${writer.name} again, with its files. To get the new version, deploy again`
        : `${writer.name} is stopped while ${names} uses its data. The server starts the previous version of ${writer.name} again when that has ended. To get the new version, deploy again`;
    });
  }

  /** Starts the old version of each unreplaced service that this deploy or an earlier one has stopped. */
  async resumeUnreplaced(): Promise<void> {
    for (const writer of this.#decisions.keys()) {
      const wasStopped = stepsThatStopped(liveObject(this.#checked.observed, writer) ?? {}).length > 0;
      if (this.#isApplied(writer) || !(wasStopped || this.#stopped.has(writer))) continue;
      const text = await resumeAfterSteps(this.#context, writer).then(
        (step) =>
          step && `${writer.name} stays stopped until ${step} has ended. Its previous version then starts again`,
        (error: unknown) => {
          this.#context.signal?.throwIfAborted();
          return `${writer.name} has not been started again yet: ${describeError(error)}`;
        },
      );
      if (text !== undefined) await this.#context.report({ type: "error", code: "DependencyFailed", text });
    }
  }
}
