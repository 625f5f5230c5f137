/** The stored record of a deployment. See "The record" in ../DESIGN.md. */
import * as z from "zod/mini";
import { Mount } from "../../compose/mounts.ts";

/** On the ConfigMap that holds a record. Its value is the deployment's type. */
export const recordLabel = "wherry.io/deployment-record";
export const recordKey = "record.json";

export const DeploymentId = z.object({
  type: z.enum(["compose", "manifests"]),
  /** Exact: my_app and my-app are different deployments. */
  name: z.string(),
  /** Of its record. Manifests may have objects in other namespaces too. */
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
});
export type RecordedObject = z.infer<typeof RecordedObject>;

/** A service of a Compose project, or a container of a workload in manifests. */
export const RecordedService = z.object({
  name: z.string(),
  workload: z.string(),
  image: z.string(),
  mounts: z.array(Mount),
  /** Published ports, such as "0.0.0.0:8080/tcp". */
  ports: z.array(z.string()),
  /** Such as "shop.example.com/admin". */
  routes: z.array(z.string()),
  /** What limits access to it, such as "policy:db-networks" or "route:shop.example.com/admin:auth". */
  restrictions: z.array(z.string()),
  /** The names of the variables that have a value. The values are never recorded. */
  variables: z.array(z.string()),
});
export type RecordedService = z.infer<typeof RecordedService>;

export const DeploymentRecord = z.object({
  version: z.literal(1),
  id: DeploymentId,
  owner: Owner,
  objects: z.array(RecordedObject),
  /** A service stays here after it is removed, for as long as its data exists. */
  services: z.array(RecordedService),
});
export type DeploymentRecord = z.infer<typeof DeploymentRecord>;
