import { DeleteOptions, ObjectMeta } from "../meta/meta.ts";
import { type Infer, message, optional, string } from "../schema.ts";

/**
 * The request body of pods/NAME/eviction. An Eviction is never stored, so it has only a schema and no `defineKind`
 * entry.
 */
export const Eviction = message("io.k8s.api.policy.v1.Eviction", {
  apiVersion: optional([], string),
  deleteOptions: optional(2, DeleteOptions),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
});
export type Eviction = Infer<typeof Eviction>;
