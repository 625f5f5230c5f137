/**
 * Decides whether a Git source (a repository that Wherry deploys from) may apply a commit. The commit's preview must
 * have no problems, and the user must have confirmed all of its hazards (risky changes).
 */

import type { Preview } from "../../check/preview.ts";
import type { Bundle } from "../../model/bundle.ts";
import { deploymentIdOf } from "../../model/bundle.ts";
import { type Hazard, hazardText } from "../../model/objects/hazard.ts";
import { keyOf, refOf } from "../../model/objects/manifest.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { hostsOf } from "../../model/settings/domains.ts";
import type { SavedSettings } from "../../model/settings/schema.ts";
import { appKindOf, isSet, mergeSettings, type SettingName, settingNames } from "../../model/settings/schema.ts";
import { settingTable } from "../../model/settings/table.ts";
import { appliedObjects } from "../definition/inventory.ts";
import { objectText } from "../definition/source_text.ts";
import type { Definition, StoredSource } from "../definition/stored_source.ts";
import { SourceError } from "../git/source_error.ts";

export class NeedsApproval extends SourceError {
  /**
   * All of the commit's hazards. The confirmed ones are included, because a new approval replaces the previous
   * approval.
   */
  readonly hazards: readonly Hazard[];

  constructor(message: string, hazards: readonly Hazard[]) {
    super("NeedsApproval", message);
    this.hazards = hazards;
  }
}

/**
 * Throws if the preview has problems other than hazards. `switchHazards` are the hazards of switching to a different
 * project (see `projectSwitchHazards`). The error message lists them first, because such a switch is often the cause of
 * the other problems, such as invalid selectors.
 */
export function requireNoProblems({ problems, problemKinds }: Preview, switchHazards: readonly Hazard[] = []): void {
  const otherProblems = problems.filter((_, at) => problemKinds[at] !== "hazard");
  if (otherProblems.length === 0) return;
  throw new SourceError(
    problemKinds.includes("forbidden") ? "Forbidden" : "Invalid",
    [...switchHazards.map(hazardText), ...otherProblems].join("\n"),
  );
}

/**
 * Throws NeedsApproval if any hazard's ID is not in `confirmedIds`. `nextStep` tells the user how to confirm the
 * hazards.
 */
export function requireConfirmed(hazards: readonly Hazard[], confirmedIds: readonly string[], nextStep: string): void {
  const unconfirmed = hazards.filter(({ id }) => !confirmedIds.includes(id));
  if (unconfirmed.length === 0) return;
  const more = unconfirmed.length > 5 ? [`There are ${unconfirmed.length - 5} more hazards`] : [];
  throw new NeedsApproval([...unconfirmed.slice(0, 5).map(hazardText), ...more, nextStep].join("\n"), hazards);
}

/**
 * Returns a hazard if the commit would make the source deploy a different app, for example by renaming the Compose
 * project. The deploy planner cannot detect this, because it only compares versions of the same app.
 */
export function projectSwitchHazards(before: DeploymentId | undefined, bundle: Bundle): Hazard[] {
  const after = deploymentIdOf(bundle);
  if (!before || !after || (before.type === after.type && before.name === after.name)) return [];
  const text = ({ type, name }: DeploymentId) => (type === "compose" ? `the Compose project ${name}` : "manifests");
  return [
    {
      id: `data:deployment:${after.type === "compose" ? after.name : "manifests"}`,
      kind: "data",
      message: `the source would deploy ${text(after)} instead of ${text(before)}, and the data would not be moved`,
      remedy: before.type === after.type ? `Keep the line "name: ${before.name}"` : "Keep the path, or add a source",
    },
  ];
}

/**
 * Returns a hazard for each other source whose objects the bundle would overwrite. This checks only sources that have
 * no deployment record (the stored list of an app's objects). An example is a source that a version before 0.2.1
 * deployed, and that has been paused ever since.
 */
export function unrecordedOwnerHazards(bundle: Bundle, others: readonly StoredSource[]): Hazard[] {
  const keys = new Set(bundle.manifests.map((manifest) => keyOf(refOf(manifest))));
  return others.flatMap(({ name, status }): Hazard[] => {
    const conflictingObject = appliedObjects(status).find(
      (object) => object.kind !== "Namespace" && keys.has(keyOf(object)),
    );
    if (conflictingObject === undefined || status.deployment !== undefined) return [];
    const message = `${objectText(conflictingObject, "")} belongs to the Git source ${name}, and would be overwritten`;
    return [{ id: `owner:source:${name}`, kind: "owner", message, remedy: "Use another namespace in the files" }];
  });
}

/**
 * Returns a hazard if a new source omits settings, such as `--host`, that an earlier deploy saved for the project.
 * Inheriting all of them instead would allow privilege escalation. Any user who can edit the namespace can
 * change those settings, and the source would apply them with its own, possibly greater, permissions.
 */
export function droppedSettingsHazards(
  { project }: Bundle,
  saved: SavedSettings | undefined,
  { spec, variables }: Pick<Definition, "spec" | "variables">,
): Hazard[] {
  if (saved === undefined) return [];
  // Versions before 0.3.0 kept the TLS mode and the port of a removed domain. The merge drops them.
  const effective = mergeSettings(saved, {}, appKindOf(saved));
  const flagsOf = (name: SettingName) =>
    name === "domains"
      ? hostsOf(effective).flatMap((host) => (hostsOf(spec).includes(host) ? [] : `--host +${host}`))
      : settingTable[name].flag;
  const flags = [
    ...settingNames.flatMap((name) =>
      name !== "variables" && isSet(effective[name]) && effective[name] !== "auto" && !isSet(spec[name])
        ? flagsOf(name)
        : [],
    ),
    ...Object.keys(saved.variables).flatMap((name) => (Object.hasOwn(variables, name) ? [] : `-e ${name}`)),
  ];
  if (flags.length === 0) return [];
  const list = [...new Set(flags)]
    .join(", ")
    .replace(/\p{Cc}/gu, "")
    .slice(0, 1000);
  const message = `${project} would lose these saved settings: ${list}`;
  return [{ id: `blank:settings:${project}`, kind: "blank", message, remedy: "Give the source the same settings" }];
}
