/** The stored record of a deployment. See "The record" in ../DESIGN.md. */
import * as z from "zod/mini";
import { Backing, DataIdentity, Mount } from "../../compose/mounts.ts";

export { recordKey, recordLabel } from "./keys.ts";

export const DeploymentId = z.object({
  type: z.enum(["compose", "manifests"]),
  /** The exact name: my_app and my-app are different deployments. */
  name: z.string(),
  /** The namespace of the record. Manifests may have objects in other namespaces too. */
  namespace: z.string(),
});
export type DeploymentId = z.infer<typeof DeploymentId>;

/** The command line and the console share a deployment. A Git source shares it with neither. */
export const Owner = z.union([
  z.object({ type: z.literal("user") }),
  z.object({ type: z.literal("source"), name: z.string() }),
]);
export type Owner = z.infer<typeof Owner>;

export const RecordedObject = z.object({
  apiVersion: z.string(),
  kind: z.string(),
  namespace: z.optional(z.string()),
  name: z.string(),
  /** Undefined from just before the object is created until just afterwards. */
  uid: z.optional(z.string()),
  /** The object existed before the deployment first applied it, so it is never pruned. */
  isAdopted: z.optional(z.boolean()),
  /** It is no longer in the files, but still exists. */
  isOrphan: z.optional(z.boolean()),
  /** How often it has changed owners. If several records list an object, the highest count owns it. */
  takeovers: z.optional(z.number()),
});
export type RecordedObject = z.infer<typeof RecordedObject>;

export const RecordedMount = z.extend(Mount, {
  /** A single file of the host. */
  isFile: z.optional(z.boolean()),
  /** It got the image's files when it was empty, so it is a volume and not a bind mount. */
  isFilled: z.optional(z.boolean()),
});
export type RecordedMount = z.infer<typeof RecordedMount>;

export const RecordedData = z.object({ identity: DataIdentity, backing: Backing });
export type RecordedData = z.infer<typeof RecordedData>;

/** A service of a Compose project, or a container of a workload in manifests. */
export const RecordedService = z.object({
  name: z.string(),
  workload: z.string(),
  /** The workload's namespace. */
  namespace: z.optional(z.string()),
  image: z.string(),
  mounts: z.array(RecordedMount),
  /** Published ports, such as "0.0.0.0:8080/tcp". */
  ports: z.array(z.string()),
  /** Such as "shop.example.com/admin". */
  routes: z.array(z.string()),
  /** The access restrictions, such as "policy:db-networks" or "route:shop.example.com/admin:auth". */
  restrictions: z.array(z.string()),
  /** The names of the variables that have a value. The values are never recorded. */
  variables: z.array(z.string()),
  /**
   * The names of the interpolated variables that have a value. Undefined if the record was derived from live objects.
   */
  interpolated: z.optional(z.array(z.string())),
  /** The names of the variables that get a value from an `env_file`. */
  fromEnvFiles: z.optional(z.array(z.string())),
  /** It has several replicas, or had them before it was stopped. */
  isScaled: z.optional(z.boolean()),
  /** An earlier deploy found that it had left the files. */
  isRemoved: z.optional(z.boolean()),
});
export type RecordedService = z.infer<typeof RecordedService>;

export const DeploymentRecord = z.object({
  version: z.literal(1),
  id: DeploymentId,
  owner: Owner,
  /** A source applied it last, and was then removed. Another source may continue it. */
  isReleased: z.optional(z.boolean()),
  objects: z.array(RecordedObject),
  /** A service stays here after it is removed, for as long as its data exists. */
  services: z.array(RecordedService),
  /** The claims that hold a project's data, including those that no service mounts any more. */
  data: z.optional(z.array(RecordedData)),
});
export type DeploymentRecord = z.infer<typeof DeploymentRecord>;

export const isSameOwner = (a: Owner, b: Owner): boolean =>
  a.type === "source" ? b.type === "source" && a.name === b.name : b.type === "user";

/** "the project shop", or "the source shop". */
export function titleOfRecord({ id, owner }: DeploymentRecord): string {
  if (owner.type === "source") return `the source ${owner.name}`;
  return `the ${id.type === "compose" ? "project" : "deployment"} ${id.name}`;
}
