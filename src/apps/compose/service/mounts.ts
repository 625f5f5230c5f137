/**
 * Describes a Compose service's mounts. These descriptions are produced when a project is converted to Kubernetes
 * objects. Each deploy stores them in the cluster, so that the next deploy can compare them.
 */

import * as z from "zod/mini";
import type { ServiceDescription } from "../../../wherry_api/deploy/service_description.ts";
import type { ImageExposures } from "../source_code/exposures.ts";

/**
 * Identifies a mount's data in Docker's terms: by volume name or by path. The identity does not depend on the names of
 * the generated Kubernetes objects, or on the host from which the project is deployed.
 */
export const DataIdentity = z.union([
  /**
   * A named volume. `name` is its Docker name. By default, that is the project name plus the volume's key, such as
   * "shop_data". External volumes and volumes with an explicit name have no prefix.
   */
  z.object({ type: z.literal("volume"), name: z.string() }),
  /**
   * A bind mount. `source` is relative, such as "./data", if the Compose file gives a relative path. Otherwise it is
   * absolute.
   */
  z.object({ type: z.literal("path"), source: z.string() }),
  /** An anonymous volume, or a VOLUME of the image. */
  z.object({ type: z.literal("anonymous"), service: z.string(), path: z.string() }),
]);
export type DataIdentity = z.infer<typeof DataIdentity>;

/** The storage that holds a mount's data in the cluster. */
export const Backing = z.union([
  z.object({ type: z.literal("claim"), name: z.string(), isExternal: z.optional(z.boolean()) }),
  z.object({ type: z.literal("hostPath"), path: z.string(), node: z.optional(z.string()) }),
  z.object({ type: z.literal("nfs"), server: z.string(), path: z.string() }),
  /** A Docker volume for each replica, which the node creates (node/image_volumes). */
  z.object({ type: z.literal("imageVolume") }),
  /** Files that are copied into a ConfigMap or a Secret. The service cannot write to them. */
  z.object({ type: z.literal("copy") }),
  /** A file that is too large to copy, and is therefore not mounted. */
  z.object({ type: z.literal("none") }),
]);
export type Backing = z.infer<typeof Backing>;

/** Whether the path belongs to the operating system. It is then the same on every host, and is not a service's data. */
export const isSystemPath = (path: string): boolean =>
  /^\/(?:dev|proc|run|sys|var\/run|lib\/modules|etc\/(?:localtime|timezone|machine-id))(?:\/|$)|^\/$/.test(path) ||
  /^\/usr\/src(?:\/?$|\/linux(?:$|\/|-headers|-\d)|\/kernels(?:\/|$))/.test(path);

export const Mount = z.object({
  /** The mount path in the container, without a trailing slash. */
  path: z.string(),
  subPath: z.optional(z.string()),
  isWritable: z.boolean(),
  /**
   * Identifies the mounted data. It can be undefined if this description was reconstructed from live Kubernetes
   * objects, because those do not always show where the data came from.
   */
  identity: z.optional(DataIdentity),
  backing: Backing,
  /** True if the source is too large to copy. The planner accepts that only for a mount that is already deployed. */
  omitsFiles: z.optional(z.boolean()),
  /** A digest of configuration files that are mounted in place, so that a rollback can tell that they have changed. */
  digest: z.optional(z.string()),
});
export type Mount = z.infer<typeof Mount>;

export const writesToVolume = (mounts: readonly Mount[], imageVolumes: readonly string[] = []): boolean =>
  imageVolumes.length > 0 || mounts.some(({ isWritable, backing }) => isWritable || backing.type === "claim");

/** Information about a service that cannot be derived from the converted objects. */
export interface ServiceInfo {
  /** The name of the service's container. */
  readonly name: string;
  /** The name of the Deployment, DaemonSet or Job that runs the service. */
  readonly workload: string;
  /** As far as its image is known. Undefined in a release that a version before 0.6.0 has stored. */
  readonly description?: ServiceDescription | undefined;
  /** All mounts except tmpfs mounts, devices and system paths such as /etc/localtime. */
  readonly mounts: readonly Mount[];
  /**
   * The keys are the environment variables that the Compose file interpolates for this service or passes through to its
   * container. An entry is true if the variable has a non-empty value. A default, as in `${VAR:-default}`, counts as a
   * value, unless the variable's name suggests a credential.
   */
  readonly variables: Readonly<Record<string, boolean>>;
  /** The variables that have no value, so that a default applies. */
  readonly defaulted?: readonly string[] | undefined;
  /** The names of the optional `env_file`s that do not exist. */
  readonly missingEnvFiles?: readonly string[] | undefined;
  /** The variables that get a value from an `env_file`. Undefined if the service has no `env_file`. */
  readonly fromEnvFiles?: readonly string[] | undefined;
  /** The VOLUME paths of the image. They are known only if the cluster has built the image. */
  readonly imageVolumes?: readonly string[] | undefined;
  /** `platform`, which permits an image for another CPU. */
  readonly platform?: string | undefined;
  /** Why its labels cannot be served. Only the plan rejects that, because the earlier choices may excuse it. */
  readonly labelError?: string | undefined;
  /** The paths of volumes into which a Dockerfile app's image has files copied. */
  readonly volumesOverCode?: readonly string[] | undefined;
  /** The order from the setting `updateOrder` or from `deploy.update_config.order`, or `startFirstOnVolumes`. */
  readonly updateOrder?: string | undefined;
  /** What the Dockerfile of a Dockerfile app says about debugging. A release does not store it. */
  readonly exposures?: ImageExposures | undefined;
  /** True for the service that a Dockerfile app builds. */
  readonly isDockerfileService?: boolean | undefined;
}

/** The order of a service that `--update-order` names. */
export const startFirstOnVolumes = "start-first-on-volumes";
