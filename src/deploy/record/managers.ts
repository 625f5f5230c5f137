/** What an object's managedFields reveal about the tools that have applied it. */
import type { AnyObject } from "../../client/rest/object.ts";
import { fieldOf } from "../../lib/record.ts";
import { lastAppliedAnnotation } from "../patch/last_applied.ts";
import { listAt } from "./workloads.ts";

export const isGitManager = (manager: string): boolean => manager.endsWith(" (Git)");

/** The managers of its last applied configuration, of a server-side apply, and of a Secret's values. */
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
