/** One automatic update of an app. See DESIGN.md. */

import type { RestClient } from "../../client/rest/api_connection.ts";
import { rfc3339 } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { AppUpdates, NewImage } from "../../wherry_api/deploy/updates.ts";
import type { ImageChange } from "../apply/images/resolve.ts";
import { RegistryError } from "../apply/workloads/pull.ts";
import { preview } from "../check/preview.ts";
import { deployApp } from "../deploy/deploy_app.ts";
import { readUpdates, writeUpdates } from "../deploy/policy/store.ts";
import { RehearsalError } from "../deploy/rehearsal/rehearse.ts";
import type { App } from "../deploy/steps/app.ts";
import { runTrial } from "../judge/rollback/follow_trial.ts";
import { applyRollback, prepareRollback, type Rollback } from "../judge/rollback/rollback.ts";
import type { Conclusion, TrialRequest } from "../judge/trial/conclusion.ts";
import { unattendedTimeoutMs } from "../judge/trial/driver.ts";
import { type DeployContext, DeployError } from "../model/api/context.ts";
import { refOf } from "../model/objects/manifest.ts";
import { isStopped } from "../model/objects/stopped.ts";
import { isKind, isTopLevelWorkload } from "../model/objects/workloads.ts";
import { updateLogKey } from "../model/record/keys.ts";
import { isMemberOf } from "../model/record/membership.ts";
import type { DeploymentId, Owner } from "../model/record/record.ts";
import { readRecord, recordPath } from "../model/record/store.ts";
import { readAppliedReleases } from "../model/releases/ledger.ts";
import { listWorkloads } from "../model/releases/pods.ts";
import type { Release } from "../model/releases/release.ts";
import { undoCommandOf } from "../model/releases/undo_command.ts";
import { pinnedImage } from "../plan/databases/distribution.ts";
import { entryAfter, type Outcome } from "./outcome.ts";

export type UpdateContext = DeployContext & { readonly unattended: NonNullable<DeployContext["unattended"]> };
type Running = NonNullable<AppUpdates["running"]>;

const via = "auto-update";
const maxAttempts = 3;
const maxUnchecked = 20;
/** An unfinished release that is older has been abandoned. */
const maxDeployMs = 30 * 60_000;
const trialLimits = { timeoutMs: unattendedTimeoutMs, rollsBack: true };

/** Stores the outcome. If it throws, the next call continues the update. */
export async function updateApp(context: UpdateContext, id: DeploymentId): Promise<Outcome["type"]> {
  const { forkApi } = context.unattended;
  const entry = await readUpdates(forkApi, id);
  const record = await readRecord(forkApi, id);
  if (entry === undefined || record === undefined) {
    await writeUpdates(forkApi, id, { schedule: undefined, running: undefined, allowEgress: undefined });
    return "idle";
  }
  const update = new Update(context, id, record.owner, entry);
  const outcome = await update.run();
  context.signal?.throwIfAborted();
  if (outcome.type === "failed") await saveLog(context.api, id, outcome.logLines);
  const { offered, unchecked } = update;
  await writeUpdates(forkApi, id, {
    ...entryAfter(entry, outcome, offered, rfc3339(context.clock.now())),
    ...(offered && { unchecked: unchecked.slice(0, maxUnchecked) }),
  });
  return outcome.type;
}

async function saveLog(api: RestClient, id: DeploymentId, lines: readonly string[]): Promise<void> {
  const body = { data: { [updateLogKey]: lines.join("\n").slice(-2000) } };
  // The outcome must be stored even if an editor has made the record unwritable.
  await api
    .json({ method: "PATCH", path: recordPath(id), contentType: "application/merge-patch+json", body })
    .catch(() => undefined);
}

/** The whole digest would let a reader of the Namespace run a private image. */
const newImageOf = ({ image, next }: ImageChange): NewImage => ({ tag: image, id: next.content.slice(0, 24) });

/** The plan would refuse such an image, and with it the updates of the other services. */
function whyHeldBack({ service, image, current, next }: ImageChange): string | undefined {
  const from = current?.postgres;
  const to = next.postgres;
  if (!from || !to || (from.major === to.major && from.distribution === to.distribution)) return undefined;
  const pinned = pinnedImage(image, from) ?? `a tag for PostgreSQL ${from.major} on ${from.distribution}`;
  return `${image} is now PostgreSQL ${to.major} on ${to.distribution}, which ${service} gets only from a deploy with --pull. To get the fixes of its current version, use ${pinned}`;
}

/** Ends a deploy before it backs up or changes anything. */
class NothingNew extends Error {}

class Update {
  /** What the registries have in place of the app's images, once they have answered. */
  offered: NewImage[] | undefined;
  readonly unchecked: string[] = [];
  readonly #context: UpdateContext;
  readonly #id: DeploymentId;
  readonly #owner: Owner;
  readonly #entry: AppUpdates;
  readonly #notes: string[] = [];
  #running: Running | undefined;

  constructor(context: UpdateContext, id: DeploymentId, owner: Owner, entry: AppUpdates) {
    const report: UpdateContext["report"] = (event) => {
      // Earlier notes are about the check, which has `unchecked` for them.
      if (event.type === "note" && this.#running) this.#notes.push(event.text);
      return context.report(event);
    };
    this.#context = { ...context, report };
    this.#id = id;
    this.#owner = owner;
    this.#entry = entry;
    this.#running = entry.running;
  }

  async run(): Promise<Outcome> {
    const releases = await this.#releases();
    const [current] = releases;
    const interrupted = this.#entry.running;
    try {
      if (interrupted) await this.#store({ ...interrupted, attempt: interrupted.attempt + 1 });
      await this.#context.unattended.admit(this.#id.namespace);
      if (this.#isGivenUp) throw new DeployError(`it was interrupted ${maxAttempts} times`);
      return await (interrupted && current && this.#isOwn(current)
        ? this.#resume(interrupted, current)
        : this.#start(releases));
    } catch (error) {
      this.#context.signal?.throwIfAborted();
      if (error instanceof NothingNew) return { type: "unchanged" };
      if (error instanceof RehearsalError && error.failure) return this.#failed("unchanged", current, error.failure);
      const [newest] = await this.#releases();
      const text =
        error instanceof DeployError || error instanceof RehearsalError ? error.clause : describeError(error);
      if (!this.#isOwn(newest))
        return { type: error instanceof RegistryError ? "registry" : "skipped", text, release: current?.number };
      if (!this.#isGivenUp) throw error;
      return this.#conclude({ outcome: "failed", message: text, logLines: [] });
    }
  }

  async #start(releases: readonly Release[]): Promise<Outcome> {
    const [current] = releases;
    const isBusy =
      current?.outcome === "unfinished" && this.#context.clock.now() - Date.parse(current.at) < maxDeployMs;
    if (isBusy || this.#entry.schedule === undefined || !(await this.#isActive())) return { type: "idle" };
    if (current?.outcome !== "deployed")
      throw new DeployError("its newest deploy has not succeeded. Deploy it again, or roll it back");
    const base = await this.#prepare(current.number);
    // A rollback leaves the withdrawn release's Jobs in place, or deletes them. Neither is a manual change.
    const withoutJobs = await this.#prepare(current.number, { runsJobs: false });
    const requireUntouched = () => this.#requireUntouched(withoutJobs);
    // An image that a previous release had was left on purpose.
    const isUntried = (change: ImageChange) =>
      !this.#entry.tried?.includes(newImageOf(change).id) &&
      !releases.some(({ images }) =>
        images.some(({ container, exact }) => container === change.service && exact?.content === change.next.content),
      );
    const review = async (changes: readonly ImageChange[]) => {
      this.offered = changes.map(newImageOf);
      const accepted = changes.filter((one) => isUntried(one) && !whyHeldBack(one));
      const heldBack = changes.flatMap((one) => whyHeldBack(one) ?? []);
      if (accepted.length === 0) throw heldBack.length > 0 ? new DeployError(heldBack.join(". ")) : new NothingNew();
      this.#notes.push(...heldBack);
      await requireUntouched();
      await this.#store({
        base: current.number,
        images: accepted.map(newImageOf),
        attempt: this.#running?.attempt ?? 1,
      });
      return accepted;
    };
    // The first check keeps it from taking the lock of a deploy that began during the rehearsal.
    const options = { release: { via }, onPreviewed: requireUntouched, onChecked: requireUntouched } as const;
    const onUnchecked = (tag: string) => this.unchecked.push(tag);
    return this.#conclude(await this.#deploy(base, { options, images: { pulls: true, review, onUnchecked } }));
  }

  async #resume(running: Running, current: Release): Promise<Outcome> {
    const { backup, backupOf, isAutomatic } = current;
    const base = await this.#prepare(running.base, { runsJobs: !isAutomatic });
    const objects = base.bundle.manifests.filter(base.options.only).map(refOf);
    const follow = (release: number | undefined) => this.#follow({ id: this.#id, release, objects, ...trialLimits });
    if (current.outcome !== "unfinished") return this.#conclude(await follow(current.number));
    if (isAutomatic) {
      const origin = { via, isAutomatic } as const;
      const options = { undoesFailedRelease: true, isAutomaticRollback: true } as const;
      return this.#conclude(await follow((await applyRollback(this.#context, base, origin, options)).release));
    }
    const review = async () =>
      current.images.flatMap(({ container: service, image, exact: next }) =>
        next === undefined ? [] : { service, image, next, current: undefined },
      );
    const options = { release: { via, backup, backupOf } } as const;
    return this.#conclude(await this.#deploy(base, { options, images: { review }, policy: { skipRehearsal: true } }));
  }

  async #deploy({ bundle, options: { scope } }: Rollback, app: Pick<App, "options" | "images" | "policy">) {
    const { conclusion } = await deployApp(this.#context, {
      ...app,
      bundle: { ...bundle, notes: [] },
      options: { ...app.options, scope },
      trial: { ...trialLimits, follow: (request, signal) => this.#follow(request, signal) },
    });
    return conclusion;
  }

  /** Follows the trial to its end, so that a late failure is reported too. */
  async #follow(request: TrialRequest, detached?: AbortSignal): Promise<Conclusion> {
    const signal = AbortSignal.any([this.#context.signal, detached].filter((one) => one !== undefined));
    let result = await runTrial({ ...this.#context, signal }, request, { via, owner: this.#owner });
    while (result.finish && !(result.conclusion.outcome === "failed" && result.conclusion.rolledBackTo))
      result = await result.finish();
    return result.conclusion;
  }

  /** The releases decide, because a trial also fails for a service that the update has not changed. */
  async #conclude(conclusion: Conclusion | undefined): Promise<Outcome> {
    const [current, ...earlier] = await this.#releases();
    if (current === undefined || !this.#isOwn(current)) return { type: "idle" };
    const works = current.outcome === "deployed";
    const notes = [...(conclusion?.outcome === "deployed" ? conclusion.warnings : []), ...this.#notes];
    if (works && !current.isAutomatic) return { type: "updated", images: this.#running?.images ?? [], notes };
    const message = [current, ...earlier].find(({ failure }) => failure)?.failure ?? "it was interrupted";
    const failure = conclusion?.outcome === "failed" ? conclusion : { message, logLines: [] };
    // A previous leader knew more, but it would have skipped the update if the backup had been inconsistent.
    const isUndoable = this.#entry.running && !this.#entry.allowsNoUndo;
    const undo = isUndoable && current.backup ? { undoCommand: undoCommandOf(this.#id, current.backup) } : {};
    return this.#failed(works ? "rolledBack" : "failed", current, { ...failure, ...undo });
  }

  #failed(
    production: "unchanged" | "rolledBack" | "failed",
    current: Release | undefined,
    { message: text, logLines, undoCommand }: Omit<Extract<Conclusion, { outcome: "failed" }>, "outcome">,
  ): Outcome {
    const images = this.#running?.images ?? [];
    const release = current?.number ?? 0;
    return { type: "failed", logLines, failure: { images, text, production, release, undoCommand } };
  }

  /** Throws unless `base` is exactly what runs, so that the update changes nothing but images. */
  async #requireUntouched({ release, bundle, options }: Rollback): Promise<void> {
    if ((await this.#releases())[0]?.number !== release.number) throw new DeployError("it was deployed meanwhile");
    if ((await readUpdates(this.#context.api, this.#id))?.schedule === undefined) throw new NothingNew();
    const { changes } = await preview(this.#context, bundle, options);
    const touched = changes.flatMap(({ object, action }) =>
      action === "unchanged" || action === "orphan" ? [] : `${object.kind} ${object.name}`,
    );
    if (touched.length > 0)
      throw new DeployError(
        `it would undo a stop or a manual change of ${touched.join(", ")}. Put that change in the app's files or settings, and deploy it`,
      );
  }

  async #isActive(): Promise<boolean> {
    const { objects } = await listWorkloads(this.#context.api, this.#id.namespace);
    return objects.some(
      (one) => isTopLevelWorkload(one) && !isKind(one, "Job") && isMemberOf(this.#id, one) && !isStopped(one.object),
    );
  }

  get #isGivenUp(): boolean {
    return (this.#running?.attempt ?? 0) > maxAttempts;
  }

  #isOwn(release: Release | undefined): boolean {
    return release?.via === via && release.number > (this.#running?.base ?? release.number);
  }

  #prepare(number: number, { runsJobs = true } = {}): Promise<Rollback> {
    return prepareRollback(this.#context, { id: this.#id, owner: this.#owner, number, runsJobs });
  }

  #releases(): Promise<Release[]> {
    return readAppliedReleases({ api: this.#context.unattended.forkApi }, this.#id);
  }

  async #store(running: Running): Promise<void> {
    const checked = this.offered && { checkedAt: rfc3339(this.#context.clock.now()) };
    await writeUpdates(this.#context.unattended.forkApi, this.#id, { running, ...checked });
    this.#running = running;
  }
}
