/** Finds out what applying a bundle would change, with reads and dry runs only. */
import { resourcePath } from "../client/rest/api_connection.ts";
import { customKinds } from "../client/rest/custom_kinds.ts";
import { discover } from "../client/rest/discovery.ts";
import { anyObject, findObject } from "../client/rest/object.ts";
import { allKinds } from "../kinds/all.ts";
import { replicaSetKind } from "../kinds/apps/replica_set.ts";
import { jobKind } from "../kinds/batch/job.ts";
import { podKind } from "../kinds/core/pod.ts";
import { secretKind } from "../kinds/core/secret.ts";
import { isAlreadyExists, isForbidden, isNotFound, StatusError } from "../kinds/meta/status_error.ts";
import { KindRegistry } from "../kinds/registry.ts";
import { type Bundle, implicitNamespace, prerequisiteKinds } from "./bundle.ts";
import { checkHostData } from "./compose/checks.ts";
import { withChangedVariables } from "./compose/environment_diff.ts";
import { withStrategyKept } from "./compose/image_volumes.ts";
import { isWorkload } from "./compose/outcome.ts";
import {
  isChangedJob,
  isStaleJob,
  ProjectApply,
  withSelectedWorkloads,
} from "./compose/project_apply.ts";
import { orphansOf, type ProjectManifests } from "./compose/project_objects.ts";
import { missingRights, observationRights, type Right } from "./compose/rights.ts";
import { mustReplaceService, outdatedObjects, supersededWorkloads } from "./compose/superseded.ts";
import { type DeployContext, DeployError } from "./context.ts";
import { causeOf, failureTexts, missingRight } from "./failure_text.ts";
import { type FieldChange, fieldChanges } from "./field_diff.ts";
import { keyOf, type Manifest, type ObjectRef, refOf, type Target } from "./manifest.ts";
import { applyObject, createObject, deleteObject } from "./objects.ts";
import { lastApplied } from "./patch/last_applied.ts";
import type { Hazard } from "./plan/hazard.ts";
import type { KeptObject, PlanOptions } from "./plan/plan.ts";
import type { RecordedObject } from "./record/record.ts";

export interface Change {
  readonly object: ObjectRef;
  /** "replace" deletes the object and creates it again. An "orphan" is no longer in the files, and is not deleted. */
  readonly action: "create" | "change" | "replace" | "unchanged" | "delete" | "orphan";
  readonly fields: readonly FieldChange[];
}

export interface Preview {
  readonly namespace: string;
  readonly project?: string | undefined;
  /** An object with a problem may be missing. */
  readonly changes: readonly Change[];
  readonly notes: readonly string[];
  /** Missing rights, invalid objects and unconfirmed hazards. The bundle is applied only if there are none. */
  readonly problems: readonly string[];
  /** Including the confirmed ones. */
  readonly hazards: readonly Hazard[];
  readonly kept: readonly KeptObject[];
  /** Changes with the files and with the live objects that would be written, but not with their status. */
  readonly digest: string;
}

export interface PreviewOptions extends PlanOptions {
  /** Of an earlier preview. An apply is rejected if its own differs. */
  readonly digest?: string | undefined;
  /** Whether a workload's pods must be re-created even if it is unchanged, for example after its image was rebuilt. */
  readonly mustRecreate?: ((manifest: Manifest) => boolean | Promise<boolean>) | undefined;
  /** Shortens the time that the containers of deleted workloads get to exit. */
  readonly graceSeconds?: number | undefined;
  /** The objects of the version that was applied before. A Compose project finds them by its label instead. */
  readonly previous?: readonly RecordedObject[] | undefined;
}

/** Rejects only if the cluster fails to respond. It reports no events. */
export function preview(context: DeployContext, bundle: Bundle, options: PreviewOptions = {}): Promise<Preview> {
  return new PreviewRun(context, bundle, options).run();
}

class PreviewRun {
  readonly #context: DeployContext;
  readonly #bundle: Bundle;
  readonly #options: PreviewOptions;
  readonly #changes = new Map<string, Change>();
  readonly #notes: Set<string>;
  readonly #problems = new Set<string>();
  /** Rights that no dry run checks. */
  readonly #rights: Right[] = [];
  /** Prerequisites of other objects that do not exist yet. */
  readonly #pending: Manifest[] = [];

  constructor(context: DeployContext, bundle: Bundle, options: PreviewOptions) {
    this.#notes = new Set(bundle.notes);
    this.#context = { ...context, report: (event) => void ("text" in event && this.#notes.add(event.text)) };
    this.#bundle = bundle;
    this.#options = options;
  }

  async run(): Promise<Preview> {
    const { namespace, project, manifests } = this.#bundle;
    const selected = manifests.filter((manifest) => this.#options.only?.(manifest) !== false);
    const implicit = implicitNamespace(this.#bundle);
    if (implicit !== undefined && (await this.#isMissing(implicit)))
      await this.#checking(implicit, () => this.#previewObject(implicit));
    for (const manifest of selected)
      await this.#checking(manifest, () =>
        project === undefined ? this.#previewObject(manifest) : this.#previewProjectObject(manifest),
      );
    if (project === undefined) await this.#previewOrphans();
    else await this.#checking(undefined, () => this.#previewProject({ namespace, project, manifests }, selected));
    const [changes, notes, problems] = [[...this.#changes.values()], [...this.#notes], [...this.#problems]];
    return { namespace, project, changes, notes, problems, hazards: [], kept: [], digest: "" };
  }

  /** Records a rejection as a problem. */
  async #checking(target: Target | undefined, check: () => Promise<void>): Promise<void> {
    try {
      await check();
    } catch (failure) {
      const error = causeOf(failure);
      const isRejection = error instanceof StatusError && error.code < 502 && error.code !== 429;
      if (!isRejection && !(error instanceof DeployError)) throw error;
      const texts = target === undefined ? [missingRight(error) ?? error.message] : failureTexts(target, error);
      for (const text of texts) this.#problems.add(text);
    }
  }

  #add(target: Target, action: Change["action"], fields: readonly FieldChange[] = []): void {
    const object = refOf(target);
    if (!this.#changes.has(keyOf(object))) this.#changes.set(keyOf(object), { object, action, fields });
  }

  /** A user may have rights in a namespace without the right to read it. */
  #isMissing({ kind, name }: Target): Promise<boolean> {
    return findObject(this.#context.api, resourcePath(kind, undefined, name)).then(
      (found) => found === undefined,
      (error: unknown) => (isForbidden(error) ? false : Promise.reject(error)),
    );
  }

  #dryRun({ kind, name }: Target) {
    return {
      dryRun: "server",
      resetsVariables: true,
      warn: (text: string) => void this.#notes.add(`${kind.kind} ${name}: ${text}`),
    } as const;
  }

  async #previewObject(manifest: Manifest): Promise<void> {
    const isPrerequisite = prerequisiteKinds.includes(manifest.kind.kind);
    try {
      const { before, object } = await applyObject(this.#context, manifest, this.#dryRun(manifest));
      if (before !== undefined) {
        const { project, manifests } = this.#bundle;
        const all = fieldChanges(before, object);
        const fields =
          project === undefined ? all : await withChangedVariables(this.#context.api, manifest, manifests, all);
        if (before.metadata?.deletionTimestamp !== undefined)
          throw new DeployError("it is being deleted. Deploy again after it is gone");
        return this.#add(manifest, fields.length === 0 ? "unchanged" : "change", fields);
      }
    } catch (error) {
      if (!this.#needsPending(manifest, causeOf(error))) {
        // The objects that need it would only repeat the problem.
        if (isPrerequisite) this.#pending.push(manifest);
        throw error;
      }
    }
    if (isPrerequisite) this.#pending.push(manifest);
    this.#add(manifest, "create", fieldChanges(undefined, manifest.object));
  }

  /**
   * Whether the dry run failed only because an earlier object of the bundle does not exist yet. The server authorizes
   * and validates an object before it looks for the namespace.
   */
  #needsPending({ kind }: Manifest, error: unknown): boolean {
    if (!(error instanceof StatusError) || missingRight(error) !== undefined) return false;
    return this.#pending.some(({ kind: { kind: pendingKind }, name }) => {
      if (pendingKind === "CustomResourceDefinition") return isNotFound(error) && name === kind.custom?.definition;
      if (pendingKind === "PriorityClass") return error.message.includes(`no PriorityClass with name ${name} `);
      return new RegExp(`\\b${pendingKind}\\S* "${RegExp.escape(name)}" not found`, "i").test(error.message);
    });
  }

  async #previewProjectObject(given: Manifest): Promise<void> {
    const context = this.#context;
    const manifest = await withStrategyKept(context, given);
    await checkHostData(context, manifest, this.#bundle.missingFiles ?? []);
    const mustRecreate = isWorkload(manifest) && (await this.#options.mustRecreate?.(manifest)) === true;
    if (mustRecreate && manifest.kind !== jobKind) this.#rights.push(["patch", manifest.kind]);
    for (const other of await supersededWorkloads(context, manifest)) {
      await deleteObject(context.api, other, { isDry: true });
      this.#rights.push(["watch", other.kind]);
      this.#add(other, "delete");
    }
    if ((await mustReplaceService(context, manifest)) || (await isStaleJob(context, manifest, mustRecreate)))
      return this.#previewReplacement(manifest);
    await this.#previewObject(manifest).catch((error: unknown) =>
      isChangedJob(manifest, error) ? this.#previewReplacement(manifest) : Promise.reject(error),
    );
  }

  async #previewReplacement(manifest: Manifest): Promise<void> {
    const { api } = this.#context;
    await deleteObject(api, manifest, { isDry: true });
    await createObject(api, manifest, this.#dryRun(manifest)).catch((error: unknown) => {
      if (!isAlreadyExists(error)) throw error;
    });
    this.#rights.push(["watch", manifest.kind]);
    const before = lastApplied(
      (await findObject(api, resourcePath(manifest.kind, manifest.namespace, manifest.name))) ?? {},
    );
    this.#add(manifest, "replace", fieldChanges(anyObject(before), manifest.object));
  }

  async #previewProject(project: ProjectManifests, selected: readonly Manifest[]): Promise<void> {
    const context = this.#context;
    await new ProjectApply(context, project, this.#options).check();
    for (const target of await outdatedObjects(context, withSelectedWorkloads(project, this.#options.only))) {
      this.#rights.push(["delete", target.kind]);
      // An older environment Secret stays for as long as a pod or a revision uses it.
      if (target.kind === secretKind) this.#rights.push(["list", replicaSetKind], ["list", podKind]);
      else this.#add(target, "delete");
    }
    for (const orphan of await orphansOf(context.api, project)) this.#add(orphan, "orphan");
    const rights = [...this.#rights, ...observationRights(selected)];
    for (const text of await missingRights(context.api, project.namespace, rights)) this.#problems.add(text);
  }

  async #previewOrphans(): Promise<void> {
    const { api } = this.#context;
    const current = new Set(this.#bundle.manifests.map((manifest) => keyOf(refOf(manifest))));
    const left = (this.#options.previous ?? []).filter((object) => !current.has(keyOf(object)));
    if (left.length === 0) return;
    const kinds = new KindRegistry(allKinds);
    if (left.some(({ apiVersion, kind }) => kinds.byKind(apiVersion, kind) === undefined))
      kinds.setCustom(customKinds(await discover(api, "/apis")));
    for (const { apiVersion, kind: kindName, namespace, name } of left) {
      const kind = kinds.byKind(apiVersion, kindName);
      if (kind === undefined) continue;
      const exists = await findObject(api, resourcePath(kind, namespace, name)).then(
        (found) => found !== undefined,
        (error: unknown) => isForbidden(error) || Promise.reject(error),
      );
      if (exists) this.#add({ kind, namespace, name }, "orphan");
    }
  }
}
