/** Limits a change with `keepUser`, which anybody who may deploy the app can make. See "Guarantees" in DESIGN.md. */
import { backupRefusals } from "../judge/rollback/backup_limit.ts";
import type { DeployContext } from "../model/api/context.ts";
import type { Bundle } from "../model/bundle.ts";
import type { ReadResult } from "../model/deploy_input.ts";
import { isInvitedUser } from "../model/record/current_user.ts";
import { settingNames } from "../model/settings/schema.ts";
import { maySelectFiles } from "./definition/saved_variables.ts";
import type { SourceChange } from "./definition/source.ts";
import { SourceError } from "./git/source_error.ts";

const requestFields: readonly string[] = ["allow", "keepUser", "sync"];
const buildSettings: readonly string[] = ["profiles", "buildArgs", "buildContext", "target"];

const changedFields = (change: SourceChange) =>
  Object.entries(change).flatMap(([name, value]) => (value === undefined || requestFields.includes(name) ? [] : name));

/** Returns a field that belongs to the source rather than to its app, if the change has one. */
export const sourceFieldOf = (change: SourceChange): string | undefined =>
  changedFields(change).find((field) => !settingNames.some((name) => name === field));

export function requireOnlyAppSettings(change: SourceChange): void {
  const other = sourceFieldOf(change);
  if (other !== undefined)
    throw new SourceError("Invalid", `keepUser is only for the app's settings, and ${other} is one of the source`);
}

/** The caller may have no access to the repository, so they must not choose which of its files are read. */
export function requireSameFiles(change: SourceChange, read: ReadResult): void {
  const refused =
    changedFields(change).find((field) => buildSettings.includes(field)) ??
    Object.keys(change.variables ?? {}).find((variable) => maySelectFiles(read, variable));
  if (refused !== undefined)
    throw new SourceError(
      "Forbidden",
      `nothing was changed, because ${refused} selects what is built or read from the repository. Ask an administrator to change it`,
    );
}

/** The source applies the change as its own user, so the caller's limit on backups is checked here. */
export async function requireSameBackups(asCaller: DeployContext, bundle: Bundle): Promise<void> {
  const [refusal] = (await isInvitedUser(asCaller.api)) ? await backupRefusals(asCaller, bundle) : [];
  if (refusal !== undefined) throw new SourceError("Forbidden", `nothing was changed, because ${refusal.message}`);
}
