import { resourcePath } from "../../client/rest/api_connection.ts";
import { findObject } from "../../client/rest/object.ts";
import { rfc3339 } from "../../env/clock.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import type { DeployContext } from "../context.ts";
import { hasFailed, waitForDependencies } from "../execute/dependencies.ts";
import { isCompleted, isWorkload, reportOutcomes } from "../execute/outcome.ts";
import type { Manifest } from "../manifest.ts";
import { removeAndWait } from "../objects.ts";
import { checkOwners, warnAboutSharedNames } from "./checks.ts";
import { checkExternalClaims, checkMovedServices } from "./data_checks.ts";
import { withStrategyKept } from "./image_volumes.ts";
import type { ProjectManifests } from "./project_objects.ts";
import { checkImageVolumes, removeSuperseded, removeUnused } from "./superseded.ts";

export interface ProjectOptions {
  /** Selects the objects to apply (default: all). The others are not changed, and not waited for. */
  readonly only?: ((manifest: Manifest) => boolean) | undefined;
  /** Whether a workload's pods must be re-created even if it is unchanged, for example after its image was rebuilt. */
  readonly mustRecreate?: ((manifest: Manifest) => boolean | Promise<boolean>) | undefined;
}

/** Jobs are immutable, so a changed Job is deleted and re-created, as in Compose. */
export const isChangedJob = ({ kind }: Manifest, error: unknown): boolean =>
  kind === jobKind && error instanceof Error && error.message.includes("field is immutable");

/** Applying again retries a failed Job, because the cause may have been external. */
export async function isStaleJob({ api }: DeployContext, manifest: Manifest, mustRecreate = false): Promise<boolean> {
  const { kind, namespace, name } = manifest;
  const present = kind === jobKind ? await findObject(api, resourcePath(kind, namespace, name)) : undefined;
  return present !== undefined && (mustRecreate || hasFailed(present));
}

/** The project without the workloads that are not applied, so that their routes and policies are left alone. */
export function withSelectedWorkloads(project: ProjectManifests, only: ProjectOptions["only"]): ProjectManifests {
  return { ...project, manifests: project.manifests.filter((one) => !isWorkload(one) || only?.(one) !== false) };
}

/**
 * The steps that a Compose project needs around each object: call `check`, then `apply` for each object in order, then
 * `removeUnused` and `reportOutcomes`.
 */
export class ProjectApply {
  readonly #context: DeployContext;
  readonly #project: ProjectManifests;
  readonly #selected: ProjectManifests;
  readonly #options: ProjectOptions;
  /** Maps each skipped service to the failed service that it depends on. */
  readonly #failed = new Map<string, string>();
  #isLate = false;

  constructor(context: DeployContext, project: ProjectManifests, options: ProjectOptions = {}) {
    this.#context = context;
    this.#project = project;
    this.#selected = { ...project, manifests: project.manifests.filter((one) => options.only?.(one) !== false) };
    this.#options = options;
  }

  /** Changes nothing. Rejects with DeployError if the project would take over other objects or lose data. */
  async check(): Promise<void> {
    await checkOwners(this.#context, this.#project);
    await checkImageVolumes(this.#context, this.#selected);
    await checkMovedServices(this.#context, this.#selected);
    await checkExternalClaims(this.#context, this.#selected, this.#project);
    await warnAboutSharedNames(this.#context, this.#selected);
  }

  async apply<T extends { readonly word: string }>(
    manifest: Manifest,
    applyOne: (manifest: Manifest) => Promise<T>,
  ): Promise<T> {
    const context = this.#context;
    const { kind, namespace, name } = manifest;
    const wanted = await withStrategyKept(context, manifest);
    const needs = await waitForDependencies(context, manifest, this.#selected.manifests, this.#failed);

    if (needs !== "met") {
      this.#failed.set(name, needs.failed);
      throw new Error(
        `${name} was not applied because ${needs.failed} failed. For details, run: wherry why ${needs.failed} -n ${namespace}`,
      );
    }
    const mustRecreate = isWorkload(manifest) && (await this.#options.mustRecreate?.(manifest)) === true;
    await removeSuperseded(context, manifest);
    if (await isStaleJob(context, manifest, mustRecreate)) await removeAndWait(context, manifest);
    const applied = await applyOne(wanted).catch(async (error: unknown) => {
      if (!isChangedJob(manifest, error)) throw error;
      await removeAndWait(context, manifest);
      return applyOne(wanted);
    });
    if (applied.word !== "created" && mustRecreate) await restart(context, manifest);
    else if (applied.word === "unchanged" && kind === deploymentKind && (await isCompleted(context, manifest)))
      await context.report({
        type: "note",
        text: `${name} has completed and is not run again. To run it, use: wherry rollout restart deployment/${name} -n ${namespace}`,
      });
    return applied;
  }

  removeUnused(): Promise<void> {
    return removeUnused(this.#context, withSelectedWorkloads(this.#project, this.#options.only));
  }

  /** Resolves to false if a service did not start, or a dependency was late. */
  async reportOutcomes(): Promise<boolean> {
    return (await reportOutcomes(this.#context, this.#selected.manifests)) && !this.#isLate;
  }
}

async function restart({ api, clock }: DeployContext, { kind, namespace, name }: Manifest): Promise<void> {
  if (kind === jobKind) return;
  const annotations = { "kubectl.kubernetes.io/restartedAt": rfc3339(clock.now()) };
  await api.json({
    method: "PATCH",
    path: resourcePath(kind, namespace, name),
    contentType: "application/strategic-merge-patch+json",
    body: { spec: { template: { metadata: { annotations } } } },
  });
}
