/** Uses an object's managedFields to find the tools that have applied it. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { lastAppliedAnnotation } from "../patch/last_applied.ts";

export const isGitManager = (manager: string): boolean => manager.endsWith(" (Git)");
export const isRollbackManager = (manager: string): boolean => manager.endsWith(" (rollback)");

/**
 * Returns the field managers that applied the object: those that wrote its last-applied annotation, used server-side
 * apply, or set a Secret's data.
 */
export function appliersOf(object: AnyObject): string[] {
  return listAt(object, "metadata", "managedFields")
    .filter((entry) => {
      const has = (...path: readonly string[]) => fieldOf(entry, "fieldsV1", ...path) !== undefined;
      if (fieldOf(entry, "subresource")) return false;
      if (fieldOf(entry, "operation") === "Apply" || (object.kind === "Secret" && has("f:data"))) return true;
      return has("f:metadata", "f:annotations", `f:${lastAppliedAnnotation}`);
    })
    .map((entry) => String(fieldOf(entry, "manager")));
}

/**
 * Whether `manager` appears to have created the object: it applied the object, and no other manager has set any field
 * outside metadata and status.
 */
export function isCreatedBy(object: AnyObject, manager: string | undefined): boolean {
  const hasContent = (entry: unknown) =>
    Object.keys(fieldOf(entry, "fieldsV1") ?? {}).some((key) => key !== "f:metadata" && key !== "f:status");
  const authors = listAt(object, "metadata", "managedFields")
    .filter((entry) => !fieldOf(entry, "subresource") && hasContent(entry))
    .map((entry) => fieldOf(entry, "manager"));
  const appliers = appliersOf(object);
  return appliers.length > 0 && [...appliers, ...authors].every((one) => one === manager);
}
