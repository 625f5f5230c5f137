import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkImmutable, checkNotNegative } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { requiredValue } from "../meta/status_error.ts";
import { any, type Infer, int64, message, optional, required, string } from "../schema.ts";

export const ControllerRevision = message("io.k8s.api.apps.v1.ControllerRevision", {
  apiVersion: optional([], string),
  data: optional(2, any),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  revision: required(3, int64),
});
export type ControllerRevision = Infer<typeof ControllerRevision>;

/** A snapshot of a StatefulSet's or DaemonSet's pod template, used for rollouts and rollbacks. */
export const controllerRevisionKind = defineKind<typeof ControllerRevision>({
  group: "apps",
  version: "v1",
  kind: "ControllerRevision",
  plural: "controllerrevisions",
  singular: "controllerrevision",
  namespaced: true,
  schema: ControllerRevision,
  columns: [
    nameColumn,
    {
      name: "Controller",
      type: "string",
      description: "The controller that owns the revision.",
      cell({ metadata }) {
        const owner = metadata.ownerReferences?.find(({ controller }) => controller === true);
        if (owner === undefined) return "<none>";
        const [version = "", group = ""] = owner.apiVersion.split("/").reverse();
        const kind = owner.kind.toLowerCase();
        return `${group === "" || version === "" ? kind : `${kind}.${group}`}/${owner.name}`;
      },
    },
    {
      name: "Revision",
      type: "string",
      description: "The revision number; the highest is the latest.",
      cell: ({ revision }) => revision,
    },
    ageColumn,
  ],
  validate({ data, revision }, { old }) {
    const errors = checkNotNegative(revision, "revision");
    if (old !== undefined) return [...errors, ...checkImmutable(data, old.data, "data")];
    if (data === undefined || data === null) errors.push(requiredValue("data", "data is mandatory"));
    else if (typeof data !== "object" || Array.isArray(data))
      errors.push(requiredValue("data", "data must be a valid JSON object"));
    return errors;
  },
});
