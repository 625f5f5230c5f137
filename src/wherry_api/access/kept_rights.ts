/** A user with the rights that they had when a deploy promised a rollback. See apps/judge/trial/DESIGN.md. */
import * as z from "zod/mini";

const Names = z.readonly(z.array(z.string()));
const OptionalNames = z.optional(Names);
const Rules = z.readonly(
  z.array(
    z.object({
      verbs: Names,
      apiGroups: OptionalNames,
      resources: OptionalNames,
      resourceNames: OptionalNames,
      nonResourceURLs: OptionalNames,
    }),
  ),
);

const KeptRights = z.object({ namespace: z.string(), inNamespace: Rules, inCluster: Rules, untilMs: z.number() });
export type KeptRights = z.infer<typeof KeptRights>;

export const KeptUser = z.object({
  name: z.string(),
  groups: Names,
  uid: z.exactOptional(z.string()),
  extra: z.exactOptional(z.record(z.string(), Names)),
  keptRights: KeptRights,
});
export type KeptUser = z.infer<typeof KeptUser>;
