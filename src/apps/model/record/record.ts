/**
 * The schema of a deployment record: the stored description of what was last deployed for a Compose project or a named
 * set of manifests. See "The record" in apps/DESIGN.md.
 */

import * as z from "zod/mini";
import { describeService, ServiceDescription } from "../../../wherry_api/deploy/service_description.ts";
import { RoutePort } from "../../compose/service/deployed_route.ts";
import { Backing, DataIdentity, Mount, writesToVolume } from "../../compose/service/mounts.ts";
import { DebugRules } from "./debug_rules.ts";

export { recordKey, recordLabel } from "./keys.ts";

export const DeploymentId = z.object({
  type: z.enum(["compose", "manifests"]),
  /** The name as the user wrote it: my_app and my-app are different deployments. */
  name: z.string(),
  /** The namespace of the record. Manifests may have objects in other namespaces too. */
  namespace: z.string(),
});
export type DeploymentId = z.infer<typeof DeploymentId>;

/**
 * Who manages the deployment (unrelated to ownerReferences). "user" covers both the CLI and the web console. "source"
 * is a Git repository that Wherry deploys from.
 */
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
  /** The object's UID. It is missing briefly, because the record is written before the object is created. */
  uid: z.optional(z.string()),
  /** True if the object existed before the deployment first applied it. Such an object is never pruned. */
  isAdopted: z.optional(z.boolean()),
  /** True if the object was removed from the files but still exists. */
  isOrphan: z.optional(z.boolean()),
  /**
   * How many times the object has moved between deployments. If several records list the object, it belongs to the
   * record with the highest count.
   */
  takeovers: z.optional(z.number()),
});
export type RecordedObject = z.infer<typeof RecordedObject>;

export const RecordedMount = z.extend(Mount, {
  /** True if the mount is a single file on the host. */
  isFile: z.optional(z.boolean()),
  /**
   * True if the mount is populated with the image's files when it is empty, as Docker does for volumes. Never true for
   * a bind mount.
   */
  isFilled: z.optional(z.boolean()),
});
export type RecordedMount = z.infer<typeof RecordedMount>;

/** Whether the mount writes to a host or NFS path. Wherry never deletes one, and only the record says where it is. */
export const isWritableBindMount = ({ backing: { type }, isWritable }: Mount): boolean =>
  (type === "hostPath" || type === "nfs") && isWritable;

/** Maps a Compose volume or bind source (`identity`) to the storage that holds its data (`backing`). */
export const RecordedData = z.object({ identity: DataIdentity, backing: Backing });
export type RecordedData = z.infer<typeof RecordedData>;

const StoredService = z.object({
  name: z.string(),
  workload: z.string(),
  /** The workload's namespace. */
  namespace: z.optional(z.string()),
  image: z.string(),
  description: z.optional(ServiceDescription),
  mounts: z.array(RecordedMount),
  /** Published ports, such as "0.0.0.0:8080/tcp". */
  ports: z.array(z.string()),
  /** Ingress routes, such as "shop.example.com/admin". */
  routes: z.array(z.string()),
  /** The access restrictions, such as "policy:db-networks" or "route:shop.example.com/admin:auth". */
  restrictions: z.array(z.string()),
  /** The names of the environment variables that have a value. The values are never recorded. */
  variables: z.array(z.string()),
  /**
   * The names of the variables that the Compose file references as `${NAME}` and that have a value. Undefined if the
   * record was reconstructed from the objects in the cluster.
   */
  interpolated: z.optional(z.array(z.string())),
  /** The names in `interpolated` whose value is only a default. Undefined if that is not known. */
  defaulted: z.optional(z.array(z.string())),
  /** The names of the optional `env_file`s that did not exist. */
  missingEnvFiles: z.optional(z.array(z.string())),
  /** The names of the variables that get a value from an `env_file`. */
  fromEnvFiles: z.optional(z.array(z.string())),
  /** The VOLUME paths of the image. Set only if the cluster has built or inspected the image. */
  imageVolumes: z.optional(z.array(z.string())),
  /** See `ServiceInfo.updateOrder`. */
  updateOrder: z.optional(z.string()),
  /** True if the service has several replicas, or had several before it was stopped. */
  isScaled: z.optional(z.boolean()),
  /** True if the service was removed from the files in an earlier deploy. */
  isRemoved: z.optional(z.boolean()),
});

/** Versions before 0.6.0 stored no description, so the image's name and the mounts stand in for it. */
function upgradeService(stored: z.infer<typeof StoredService>) {
  const { image, mounts, description = describeService({}, { image }, {}, writesToVolume(mounts)) } = stored;
  return { ...stored, description };
}

/** A service of a Compose project, or a container of a workload in manifests. */
export const RecordedService = z.pipe(StoredService, z.transform(upgradeService));
export type RecordedService = z.infer<typeof RecordedService>;

/** Whether the entry lets a later deploy notice a lost variable. It then outlives the service's workload. */
export const remembersVariables = ({
  interpolated = [],
  defaulted = [],
  fromEnvFiles = [],
  isRemoved,
}: RecordedService) =>
  !isRemoved && (fromEnvFiles.length > 0 || interpolated.some((name) => !defaulted.includes(name)));

/** A route that had restricted access when a deploy or a removal dropped it. */
export const RestrictedRoute = z.object({
  route: z.string(),
  ingress: z.string(),
  /** The types of restriction, such as "allow-list". */
  types: z.array(z.string()),
  /** The proxy's annotations that were added to the Ingress by hand. */
  annotations: z.record(z.string(), z.string()),
  /** True from the removal of its service until the next deploy, which may serve the same data under another domain. */
  isOfRemoval: z.optional(z.boolean()),
});
export type RestrictedRoute = z.infer<typeof RestrictedRoute>;

export const DeploymentRecord = z.object({
  version: z.literal(1),
  id: DeploymentId,
  owner: Owner,
  /**
   * True if the Git source that managed this deployment was removed. Another source may then take the deployment over.
   */
  isReleased: z.optional(z.boolean()),
  /**
   * True if the rule of plan/rolling_updates.ts applies to all services. Only apps of versions before 0.2.1 lack it.
   */
  overlapsVersions: z.optional(z.boolean()),
  /** True if that rule also covers a Dockerfile app with a volume. Only apps of versions before 0.5.0 lack it. */
  overlapsOnVolumes: z.optional(z.boolean()),
  /**
   * Whether new ports may answer over IPv6 (plan/ipv6_default.ts). False or absent for apps of versions before 0.3.0.
   */
  allowsIpv6: z.optional(z.boolean()),
  /** The ports that were last served only at 127.0.0.1, such as "5432/TCP", for when their Service is gone. */
  localPorts: z.optional(z.array(z.string())),
  /** The private ports that an earlier release had opened, while their service is removed or they have 0.0.0.0. */
  inheritedPorts: z.optional(z.array(z.string())),
  restrictedRoutes: z.optional(z.array(RestrictedRoute)),
  /** The ports of a project's routes, for when their Ingress is gone. */
  routePorts: z.optional(z.array(RoutePort)),
  /** Short digests of the notes that applied to the last deploy. */
  notes: z.optional(z.array(z.string())),
  /** The debugging and the dropped access rules that the owner has confirmed (plan/hazards/exposures.ts). */
  confirmedExposures: z.optional(z.array(z.string())),
  /** What the app's code said about debugging in the last deploy that had that code. */
  debugRules: z.optional(DebugRules),
  objects: z.array(RecordedObject),
  /** The services. A removed service stays in this list as long as its data exists. */
  services: z.array(RecordedService),
  /** The claims that hold a project's data, including those that no service mounts any more. */
  data: z.optional(z.array(RecordedData)),
});
export type DeploymentRecord = z.infer<typeof DeploymentRecord>;

export const isSameOwner = (a: Owner, b: Owner): boolean =>
  a.type === "source" ? b.type === "source" && a.name === b.name : b.type === "user";

/** Returns a description for messages, such as "the project shop" or "the source shop". */
export function titleOfRecord({ id, owner }: DeploymentRecord): string {
  if (owner.type === "source") return `the source ${owner.name}`;
  return `the ${id.type === "compose" ? "project" : "deployment"} ${id.name}`;
}
