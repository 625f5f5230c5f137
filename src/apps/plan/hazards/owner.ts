/**
 * Detects objects that a deploy would take over from another deployment, and reports them as hazards that the user must
 * confirm. Terms:
 * - A "deployment" is a deployed Compose project or set of manifests, not a Kubernetes Deployment.
 * - Its "owner" is the user or Git source that deploys it, not an ownerReference.
 * - Its "record" lists the objects that it applied.
 */
import { kindSlashName } from "../../../client/rest/object.ts";
import { goJson } from "../../../lib/json/go_json.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { keyOf, type Manifest } from "../../model/objects/manifest.ts";
import { isKind, isTopLevelWorkload, projectOf, targetKey } from "../../model/objects/workloads.ts";
import { lastApplied, withoutLastApplied } from "../../model/patch/last_applied.ts";
import { areDifferentProjects } from "../../model/record/project_name.ts";
import { type DeploymentRecord, isSameOwner, type Owner, titleOfRecord } from "../../model/record/record.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";
import type { ClusterSnapshot } from "../facts/plan.ts";

const ownerOf = ({ bundle }: Comparison): Owner => bundle.owner ?? { type: "user" };

export function ownerHazards(comparison: Comparison): Hazard[] {
  const objectHazards = comparison.manifestsToApply.flatMap((manifest) => {
    const live = comparison.liveOf(manifest);
    return (
      (live && (otherDeploymentHazard(comparison, manifest, live) ?? projectLabelHazard(comparison, manifest, live))) ??
      []
    );
  });
  return [...[deploymentTakeoverHazard(comparison) ?? []].flat(), ...objectHazards];
}

function isUnchanged({ object }: Manifest, live: LiveObject | undefined): boolean {
  const applied = live && lastApplied(live.object);
  return applied !== undefined && goJson(applied) === goJson(withoutLastApplied(object));
}

function sourceOwnerHazard(name: string, description: string, { type }: Owner): Hazard {
  const remedy =
    type === "source"
      ? `Use another namespace, or first run: wherry source remove ${name}`
      : `Change it in Git, use another name or namespace, or first run: wherry source remove ${name}`;
  return hazard("owner", ["source", name], `the source ${name} deploys ${description}`, remedy);
}

function deploymentTakeoverHazard(comparison: Comparison): Hazard | undefined {
  const { observed, bundle, manifestsToApply, liveOf } = comparison;
  const { record } = observed;
  if (record === undefined) return undefined;
  const { name, namespace, type } = record.id;
  const owner = ownerOf(comparison);
  const title = `the ${type === "compose" ? "project" : "deployment"} ${name} in the namespace ${namespace}`;
  if (record.owner.type === "source" && !isSameOwner(record.owner, owner))
    return sourceOwnerHazard(record.owner.name, title, owner);
  const newProjectName = bundle.projectName;
  if (newProjectName !== undefined && areDifferentProjects(name, newProjectName))
    return hazard(
      "owner",
      ["project", name],
      `${newProjectName} would take the services and volumes of ${title}`,
      `If both are the same project, name it ${name}. Otherwise choose another name or namespace`,
    );
  // `isReleased` means that the deployment's Git source was removed, so another source may take over.
  if (owner.type === "user" || record.owner.type === "source" || record.isReleased || record.objects.length === 0)
    return undefined;
  // There is no hazard if the source would deploy exactly what already runs.
  const compared = manifestsToApply.filter((one) => type !== "compose" || isTopLevelWorkload(one));
  if (compared.some(liveOf) && compared.every((one) => !liveOf(one) || isUnchanged(one, liveOf(one)))) return undefined;
  const message = `a user has deployed ${title} from other files, and the source would replace it`;
  return hazard("owner", ["project", name], message, "If it is another app, choose another name or namespace");
}

/**
 * Returns the other deployments whose records list the object, each with its `takeovers` count for that object. The
 * object belongs to the deployment with the highest count, because a deployment that takes an object over records a
 * higher count than the others.
 */
function competingDeployments(
  { otherRecords }: ClusterSnapshot,
  live: LiveObject,
): { record: DeploymentRecord; takeovers: number }[] {
  const key = targetKey(live);
  return otherRecords.flatMap((record) => {
    const entry = record.objects.find((one) => one.name === live.name && keyOf(one) === key && !one.isOrphan);
    return entry ? [{ record, takeovers: entry.takeovers ?? 0 }] : [];
  });
}

/**
 * Returns the deployment from which this deploy would take the object, if any. It is not a takeover if both deployments
 * already share the object.
 */
export function displacedDeployment(comparison: Comparison, manifest: Manifest, live: LiveObject) {
  const { observed } = comparison;
  const ownEntry = observed.record?.objects.find((one) => keyOf(one) === targetKey(live) && !one.isOrphan);
  const isClusterScoped = isKind(manifest, "Namespace") || manifest.namespace === undefined;
  return competingDeployments(observed, live).find(({ record, takeovers }) => {
    if (ownEntry !== undefined && (ownEntry.takeovers ?? 0) >= takeovers) return false;
    if (record.owner.type === "source" && isSameOwner(record.owner, ownerOf(comparison))) return false;
    return !(isUnchanged(manifest, live) && (isClusterScoped || record.owner.type === "user"));
  });
}

function otherDeploymentHazard(comparison: Comparison, manifest: Manifest, live: LiveObject): Hazard | undefined {
  const { record } = displacedDeployment(comparison, manifest, live) ?? {};
  if (record === undefined || (record.isReleased && record.id.type === "manifests")) return undefined;
  const description = `${kindSlashName(live.kind, live.name)}${live.namespace ? ` in the namespace ${live.namespace}` : ""}`;
  if (record.owner.type === "source") return sourceOwnerHazard(record.owner.name, description, ownerOf(comparison));
  if (record.id.type === "compose") return undefined;
  const remedy = `Change it in ${record.id.name}, or use another name or namespace`;
  return hazard("owner", ["deployment", record.id.name], `${description} belongs to ${titleOfRecord(record)}`, remedy);
}

/**
 * Reports an existing object whose Compose project label is missing or names another project. Such name collisions can
 * happen because projects can share a namespace.
 */
function projectLabelHazard({ bundle }: Comparison, manifest: Manifest, live: LiveObject): Hazard | undefined {
  const manifestProject = projectOf(manifest);
  const liveProject = projectOf(live);
  if (
    manifestProject === liveProject ||
    isKind(live, "Namespace") ||
    (bundle.project === undefined && liveProject === undefined)
  )
    return undefined;
  const description = `${kindSlashName(live.kind, live.name)} in the namespace ${live.namespace}`;
  const separationRemedy =
    bundle.project === undefined
      ? "Use another name or namespace"
      : `Deploy the project in a separate namespace (-n ${bundle.project})`;
  if (liveProject === undefined)
    return hazard(
      "owner",
      [live.kind.singular, live.name],
      `${description} was not created from a Compose file`,
      separationRemedy,
    );
  const renameHint =
    bundle.project === undefined ? "" : `. If both are the same project, set COMPOSE_PROJECT_NAME=${liveProject}`;
  return hazard(
    "owner",
    ["project", liveProject],
    `${description} belongs to the project ${liveProject}`,
    separationRemedy + renameHint,
  );
}
