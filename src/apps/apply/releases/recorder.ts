/** Records one deploy as a release. If recording fails, the user gets a note and the deploy continues. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { imageOfApp } from "../../../wherry_api/deploy/image_app.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import type { CheckedPlan } from "../../check/dry_run.ts";
import { liveObject } from "../../check/dry_run.ts";
import { observe } from "../../check/observe/observe.ts";
import type { DeployContext, DeployEvent } from "../../model/api/context.ts";
import { formatEventLog } from "../../model/api/event_log.ts";
import { describeRbacDenial } from "../../model/api/failure_text.ts";
import type { Bundle } from "../../model/bundle.ts";
import { deploymentIdOf } from "../../model/bundle.ts";
import { refOf, type Target } from "../../model/objects/manifest.ts";
import { currentUser } from "../../model/record/current_user.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound, readRecord, writeRecord } from "../../model/record/store.ts";
import {
  deleteUnlistedContent,
  fitsInRelease,
  type ReleaseContent,
  readContent,
  readLogs,
  writeContent,
} from "../../model/releases/content.ts";
import { lastWriteTime, readReleases, updateRelease, updateReleases } from "../../model/releases/ledger.ts";
import type { Trial } from "../../model/releases/open_trial.ts";
import { containerStatuses, listWorkloads, podsOf, withImageIds, withPodStates } from "../../model/releases/pods.ts";
import {
  appliedReleases,
  asReplaced,
  maxTrialWorkloads,
  type Release,
  type StoredTrial,
  withCurrentRelease,
} from "../../model/releases/release.ts";
import type { ContainerLog } from "../../model/releases/saved_logs.ts";
import { findOutOfScope, kindAndName } from "../../model/releases/scope.ts";
import { settlePendingSettings } from "../../model/settings/pending.ts";
import { readDefinition } from "../../model/settings/stored_definition.ts";
import type { PlanOptions } from "../../plan/facts/plan.ts";
import type { Judge } from "../workloads/judge.ts";
import { keepFailedLogs, readContainerLogs } from "./container_logs.ts";
import { changeSummary, type Snapshot, snapshotOf } from "./snapshot.ts";
import { readUnbuiltChanges } from "./unbuilt_changes.ts";

/** Describes where a deploy comes from. */
export interface ReleaseOrigin
  extends Pick<Release, "source" | "commit" | "restores" | "isAutomatic" | "withData" | "backup" | "backupOf">,
    Pick<Release, "isVariableChange"> {
  readonly via: "cli" | "console" | "git" | "auto-update";
  /** The user who deploys (default: the user of the context's client). */
  readonly user?: string | undefined;
  /** For an automatic rollback, the trial that the restored release had not passed yet. */
  readonly resumes?: StoredTrial | undefined;
  /** True if the app was changed since its newest release, which is then no safe fallback. */
  readonly followsUnrecordedDeploy?: boolean | undefined;
  /** The output of the builds, with secrets masked. Only its end is stored. */
  readonly buildLog?: string | undefined;
  /**
   * Set only for a rollback. Lists the objects that cannot be rolled back, because the original release did not store
   * them (see ../../model/releases/scope.ts).
   */
  readonly omitted?: ReleaseContent["omitted"] | undefined;
}

/**
 * The maximum number of characters in the log. The log shares one Secret with the release's objects. This limit ensures
 * that both fit, even if each character takes three bytes.
 */
const maxLogLength = 15_000;

type CurrentRelease = { readonly id: DeploymentId; readonly number: number; readonly snapshot: Snapshot };

export class ReleaseRecorder {
  /** The new release's trial, set by `start`. */
  trial: Trial | undefined;
  /** The deploy's events, which become the release's log. */
  readonly events: DeployEvent[] = [];
  readonly #context: DeployContext;
  readonly #bundle: Bundle;
  readonly #origin: ReleaseOrigin;
  readonly #manifestFilter: PlanOptions["only"];
  readonly #containerLogs: ContainerLog[] = [];
  #hasStarted = false;
  #currentRelease: CurrentRelease | undefined;
  #content: ReleaseContent | undefined;

  constructor(context: DeployContext, bundle: Bundle, origin: ReleaseOrigin, manifestFilter: PlanOptions["only"]) {
    this.#context = context;
    this.#bundle = bundle;
    this.#origin = origin;
    this.#manifestFilter = manifestFilter;
  }

  /** Adds the release as "unfinished", and returns whether this call did. The deployment record must exist. */
  async start(checked: CheckedPlan, judge: Judge): Promise<boolean> {
    const id = checked.plan.record?.id;
    if (id === undefined || this.#hasStarted) return false;
    this.#hasStarted = true;
    await this.#runAndReportFailure(() => this.#start(id, checked, judge));
    return this.trial !== undefined;
  }

  /** Keeps the logs of a workload's pods. Logs of other namespaces are never copied into a release. */
  async keepLogsOf({ observed }: CheckedPlan, workload: Target): Promise<void> {
    const object = liveObject(observed, workload);
    if (!object || !this.#currentRelease || workload.namespace !== this.#currentRelease.id.namespace) return;
    const pods = podsOf(observed.objects, { ...workload, object });
    this.#containerLogs.push(...(await readContainerLogs(this.#context, pods, false)));
  }

  /** Stores what `status` needs to say how the deploy is finished, in case it is interrupted. */
  async markCommandStarted({ name: service }: Target): Promise<void> {
    if (this.#currentRelease === undefined) return;
    const { id, number } = this.#currentRelease;
    const { files, origin } = this.#bundle.definition ?? {};
    const startedCommand = { service, directory: origin?.directory, image: imageOfApp(files) };
    await updateRelease(this.#context.api, id, number, { startedCommand }).catch(() => undefined);
  }

  /** Call this under the lock, after the last change. From then on the release needs no client to become deployed. */
  async markApplied(): Promise<void> {
    const current = this.#currentRelease;
    // `finish` tries again, and reports a failure.
    if (current === undefined || !(await this.#save(current).catch(() => false))) return;
    const change = { isApplied: true, isSaved: true };
    await updateRelease(this.#context.api, current.id, current.number, change).catch(() => undefined);
  }

  /** Stores the objects and the log. Returns false if the objects are too large. */
  async #save({ id, number, snapshot }: CurrentRelease): Promise<boolean> {
    const { buildLog, omitted = snapshot.content.omitted } = this.#origin;
    this.#content ??= await this.#withDefinition({ ...snapshot.content, omitted });
    const logs = { log: formatEventLog(this.events, maxLogLength), buildLog, containerLogs: this.#containerLogs };
    return writeContent(this.#context.api, id, number, this.#content, logs);
  }

  /** Stores the outcome, the objects and the log. Returns the release's number, or undefined if there is no release. */
  async finish(outcome: Release["outcome"]): Promise<number | undefined> {
    const current = this.#currentRelease;
    if (current === undefined) return undefined;
    const { id, number } = current;
    const { api } = this.#context;
    let isSaved = false;
    await this.#runAndReportFailure(async () => {
      isSaved = await this.#save(current);
      if (!isSaved) throw new Error("its objects are larger than 1 MB after compression");
    });
    const hasCrashed = (pod: AnyObject) =>
      containerStatuses(pod).some((one) => one.restartCount || one.state?.terminated?.exitCode);
    if (outcome === "failed") await keepFailedLogs(this.#context, id, number, this.trial?.workloads ?? [], hasCrashed);
    await this.#runAndReportFailure(async () => {
      const { objects } = await listWorkloads(api, id.namespace);
      await updateReleases(api, id, (releases) =>
        releases.map((one) => {
          if (one.number !== number) return one;
          // Take image IDs from the pods only if this release is still current. Otherwise, the pods may belong to a
          // newer deploy.
          const isCurrent = one === appliedReleases(releases)[0];
          const images = isCurrent ? withImageIds(one.images, objects) : one.images;
          const trial = outcome === "deployed" && isCurrent && one.onTrial === undefined ? undefined : one.trial;
          const error = outcome === "deployed" ? undefined : this.events.find((event) => event.type === "error");
          const failureCode = one.failureCode ?? error?.code;
          const stored = { ...one, failureCode, isSaved: isSaved || one.isSaved === true, images, trial };
          // The trial may have decided already, or a newer deploy, which knows whether this release has served.
          const isDecided = outcome === "deployed" ? one.outcome === "failed" || !isCurrent : outcome === "unfinished";
          return isDecided ? stored : { ...stored, outcome, isApplied: undefined };
        }),
      );
      await deleteUnlistedContent(api, id).catch(ignoreForbiddenOrNotFound);
    });
    return number;
  }

  async #start(id: DeploymentId, checked: CheckedPlan, judge: Judge): Promise<void> {
    const { observed, preview, changesNothing } = checked;
    const { api } = this.#context;
    const { restores: restoredReleaseNumber, resumes, followsUnrecordedDeploy } = this.#origin;
    // Return silently if the user may not read ConfigMaps. The deploy has already reported that it cannot store its
    // record.
    const previousReleases = await readReleases(api, id).catch(ignoreForbiddenOrNotFound);
    if (previousReleases === undefined) return;
    const [latest] = appliedReleases(previousReleases);
    // Do not record a deploy that changes nothing, unless it is a rollback to a different release. If that rollback
    // were not recorded, the next rollback would choose the same release again instead of an older one.
    const staysOnSameRelease =
      restoredReleaseNumber === undefined || restoredReleaseNumber === (latest?.restores ?? latest?.number);
    const wereOffered = this.#bundle.requestedSettings !== undefined;
    await settlePendingSettings(this.#context, id, previousReleases, this.#origin, wereOffered);
    if (changesNothing && staysOnSameRelease && latest?.outcome === "deployed")
      return this.#updateDefinition(id, latest.number).catch(ignoreForbiddenOrNotFound);
    const snapshot = snapshotOf(this.#bundle, observed, this.#manifestFilter);
    const isRollback = restoredReleaseNumber !== undefined;
    if (!isRollback && this.#origin.via === "cli" && latest?.via === "console")
      await this.#noteReplacedFiles(id, latest);
    const { trial, workloads } = await judge.planTrial(this.#context, id, checked, {
      objects: this.#bundle.manifests.filter((one) => !isRollback || this.#manifestFilter?.(one) !== false).map(refOf),
      restores: restoredReleaseNumber,
      resumes: resumes ?? (isRollback || followsUnrecordedDeploy ? null : undefined),
    });
    const onTrial = workloads
      .flatMap(({ namespace, apiVersion, kind, name }) =>
        namespace === id.namespace ? { apiVersion, kind, name } : [],
      )
      .slice(0, maxTrialWorkloads);
    const entry = {
      ...(await originFields(this.#context, this.#origin)),
      outcome: "unfinished" as const,
      onTrial: onTrial.length > 0 ? onTrial : undefined,
      images: [...snapshot.images],
      ...changeSummary(id.namespace, preview.changes, latest === undefined),
    };
    const releases = await updateReleases(api, id, (earlier) => [
      { number: nextNumber(earlier), ...entry },
      ...withCurrentRelease(earlier, (current) => asReplaced(withPodStates(current, observed.objects))),
    ]);
    const [newRelease] = appliedReleases(releases ?? []);
    if (newRelease === undefined) return;
    this.#currentRelease = { id, number: newRelease.number, snapshot };
    // With a client's clock that is ahead, a migration would seem to precede the trial.
    const started = { ...trial, startedAt: trial.startedAt || ((await lastWriteTime(api, id)) ?? newRelease.at) };
    await updateRelease(api, id, newRelease.number, { trial: started });
    this.trial = { ...started, release: newRelease.number, workloads };
  }

  /** Adds the files and settings, unless they define more than an editor may write, or do not fit. */
  async #withDefinition(content: ReleaseContent): Promise<ReleaseContent> {
    const { definition, namespace, manifests } = this.#bundle;
    const outOfScope = findOutOfScope(namespace, manifests.map(refOf));
    const complete = { ...content, definition, request: undefined };
    if (definition !== undefined && outOfScope === undefined && fitsInRelease(complete)) return complete;
    const cause = outOfScope
      ? `editors of the namespace ${namespace} could change them, but may not write ${kindAndName(outOfScope)}`
      : "they are larger than 1 MB after compression. Copy large files into an image";
    if (definition !== undefined && (outOfScope === undefined || this.#origin.via === "console"))
      await this.#context.report(noteOf`FilesNotSaved: the files are not saved for later editing, because ${cause}`);
    return { ...complete, definition: null };
  }

  /** Files can change without changing an object, for example by a comment. */
  async #updateDefinition(id: DeploymentId, number: number): Promise<void> {
    const { api } = this.#context;
    const stored = this.#bundle.definition && (await readContent(api, id, number));
    const content = stored && (await this.#withDefinition(stored));
    if (content === undefined || JSON.stringify(content.definition) === JSON.stringify(stored?.definition)) return;
    const logs = await readLogs(api, id, number);
    await writeContent(api, id, number, content, logs);
  }

  /** Edits in the console do not reach the user's directory, so a deploy of that directory undoes them. */
  async #noteReplacedFiles(id: DeploymentId, { number }: Release): Promise<void> {
    const edited = (await readDefinition(this.#context.api, id))?.files ?? [];
    const replaced = (this.#bundle.definition?.files ?? []).filter(({ path, text }) =>
      edited.some((one) => one.path === path && one.text !== text),
    );
    const text = `this deploy replaces ${replaced.map(({ path }) => path).join(", ")} of release ${number}, which was deployed in the console`;
    if (replaced.length > 0) await this.#context.report({ type: "note", code: "ConsoleEditsReplaced", text });
  }

  async #runAndReportFailure(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (this.#context.signal?.aborted) return;
      const text = `you cannot roll back to this deploy later, because it was not saved: ${describeRbacDenial(error) ?? describeError(error)}`;
      await this.#context.report({ type: "note", code: "ReleaseNotSaved", text });
    }
  }
}

const nextNumber = ([newest]: readonly Release[]) => (newest?.number ?? 0) + 1;

async function originFields({ api, clock }: DeployContext, origin: ReleaseOrigin) {
  const { user, via, source, restores, isAutomatic, withData, commit, backup, backupOf, isVariableChange } = origin;
  return {
    at: rfc3339(clock.now()),
    user: (user ?? (await currentUser(api))).slice(0, 300),
    via,
    source,
    restores,
    isAutomatic,
    withData,
    backup,
    backupOf,
    isVariableChange,
    commit: commit && {
      id: commit.id,
      subject: commit.subject.slice(0, 300),
      author: commit.author.slice(0, 300),
      hasUncommittedFiles: commit.hasUncommittedFiles,
    },
  };
}

/**
 * Records a failed build as a failed release, and returns its number. `origin.buildLog` should end with the error. If
 * the release cannot be recorded, reports a note instead of throwing.
 */
export async function recordFailedBuild(
  context: DeployContext,
  bundle: Bundle,
  origin: ReleaseOrigin,
): Promise<number | undefined> {
  const { api } = context;
  const id = deploymentIdOf(bundle);
  if (id === undefined) return undefined;
  try {
    // The releases are stored with the deployment record. If the app has no record yet, create an empty record.
    if ((await readRecord(api, id)) === undefined && (await observe(api, bundle)).record === undefined)
      await writeRecord(api, { version: 1, id, owner: bundle.owner ?? { type: "user" }, objects: [], services: [] });
    const pendingSettings = bundle.requestedSettings;
    const fields = {
      ...(await originFields(context, origin)),
      failureCode: "BuildFailed",
      changedParts: await readUnbuiltChanges(api, id, bundle.definition),
      hasPendingSettings: pendingSettings && true,
    };
    const releases = await updateReleases(api, id, (earlier) => [
      { number: nextNumber(earlier), ...fields, outcome: "failed", isFailedBuild: true, images: [], changes: [] },
      ...earlier,
    ]);
    const number = releases?.[0]?.number;
    if (number === undefined) return undefined;
    await deleteUnlistedContent(api, id).catch(ignoreForbiddenOrNotFound);
    const log = "error: the build failed, so nothing was changed";
    await writeContent(api, id, number, undefined, { log, buildLog: origin.buildLog, pendingSettings });
    return number;
  } catch (error) {
    const text = `the log of the failed build was not saved: ${describeRbacDenial(error) ?? describeError(error)}`;
    if (!context.signal?.aborted) await context.report({ type: "note", code: "BuildLogNotSaved", text });
    return undefined;
  }
}
