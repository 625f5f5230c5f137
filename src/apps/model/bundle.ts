/** A bundle is a set of objects that are previewed and applied together. */

import type { AnyObject } from "../../client/rest/object.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import type { ExactImage } from "../../wherry_api/deploy/exact_images.ts";
import type { Note } from "../../wherry_api/deploy/note.ts";
import { projectNamespace, projectNamespaceObject } from "../compose/project/namespace.ts";
import type { ServiceInfo } from "../compose/service/mounts.ts";
import type { Hazard } from "./objects/hazard.ts";
import type { Manifest } from "./objects/manifest.ts";
import type { DebugRules } from "./record/debug_rules.ts";
import type { DeploymentId, Owner } from "./record/record.ts";
import type { AppDefinition } from "./settings/definition.ts";
import type { SavedSettings } from "./settings/schema.ts";

export interface Bundle {
  /** True if `resolveImages` has given a service another image. */
  readonly hasNewImages?: boolean | undefined;
  /** True if no pull or build will follow, so that a plan cannot wait for one. Set only if that matters. */
  readonly hasResolvedImages?: boolean | undefined;
  /** The containers that get another image under the tag that they had. */
  readonly withMovedTag?: readonly string[] | undefined;
  /** By service, the image of PostgreSQL that a new one replaces. */
  readonly replacedImages?: Readonly<Record<string, ExactImage>> | undefined;
  /** True if the files are those that an earlier deploy has saved. */
  readonly isSaved?: boolean | undefined;
  /** The tags that the files build. Until a build has run, its services may name the tag instead of a built image. */
  readonly builtTags?: readonly string[] | undefined;
  /** True if a build follows, and then another plan. Only that one knows which containers are replaced. */
  readonly awaitsBuild?: boolean | undefined;
  /** The namespace of the objects that do not specify one. */
  readonly namespace: string;
  /** The objects, in the order in which they are applied. */
  readonly manifests: readonly Manifest[];
  /** The value of the project label. Undefined unless the objects are a Compose project. */
  readonly project?: string | undefined;
  /**
   * The name that the user gave to a set of manifests. Without a name, no deployment record (the stored list of applied
   * objects) is written.
   */
  readonly name?: string | undefined;
  /**
   * The values that Wherry generated for variables in the files, such as passwords. An apply stores them (see
   * ../load/generated_values.ts).
   */
  readonly generated?: Readonly<Record<string, string>> | undefined;
  /**
   * The names of the variables whose saved value would be replaced by a value from .env. The user must confirm each
   * replacement.
   */
  readonly replacedByDotEnv?: readonly string[] | undefined;
  /** The open questions about the files of an upload's builds. */
  readonly buildHazards?: readonly Hazard[] | undefined;
  /** What the project's own code says about debugging. Undefined if the deploy does not have that code. */
  readonly debugRules?: DebugRules | undefined;
  /** The hostname that the user gave with `wherry deploy --host`. */
  readonly domain?: string | undefined;
  /** The files and settings that the objects were made from. The release stores them. */
  readonly definition?: AppDefinition | undefined;
  /** The settings of a `wherry deploy`. If it fails, they are kept for the next one (settings/pending.ts). */
  readonly requestedSettings?: SavedSettings | undefined;
  /** The manager of this deployment, such as a Git source (default: a user who deploys manually). */
  readonly owner?: Owner | undefined;
  /**
   * The Compose project's name as the user wrote it, before it was normalized to a label value (default: `project`).
   */
  readonly projectName?: string | undefined;
  /** True if the objects were just made from a Dockerfile and its settings. A rollback does not set it. */
  readonly isDockerfileApp?: boolean | undefined;
  /** Set if the objects are a stored release's, as in a rollback, or a rehearsal's copy of a deploy. */
  readonly copyOf?: "release" | "deploy" | undefined;
  /** The Compose services. Empty for plain manifests. */
  readonly services: readonly ServiceInfo[];
  /** The object names of all Compose services, including those in inactive profiles. Empty for plain manifests. */
  readonly declared: readonly string[];
  /**
   * The notes on a project's Compose files. The plan has only those that the previous deploy did not have. Undefined if
   * this deploy shows none, and must not forget those that were shown.
   */
  readonly fileNotes?: readonly Note[] | undefined;
  /** Notes that are shown at every deploy. */
  readonly notes: readonly Note[];
}

/** The kinds that other objects may need in order to be created. They are applied first, in this order. */
export const prerequisiteKinds: readonly string[] = [
  "Namespace",
  "CustomResourceDefinition",
  "PriorityClass",
  "RuntimeClass",
  "StorageClass",
  "ServiceAccount",
  "ClusterRole",
  "Role",
];

/**
 * Returns a manifest for the bundle's default namespace. Returns undefined if the bundle already defines that
 * Namespace, or has no objects in it.
 */
export function implicitNamespace({
  namespace,
  manifests,
  project,
  projectName = project,
}: Bundle): Manifest | undefined {
  const isDefined = manifests.some(({ kind, name }) => kind === namespaceKind && name === namespace);
  if (isDefined || !manifests.some((manifest) => manifest.namespace === namespace)) return undefined;
  const object: AnyObject =
    projectName !== undefined && projectNamespace(projectName) === namespace
      ? projectNamespaceObject(projectName)
      : { apiVersion: "v1", kind: "Namespace", metadata: { name: namespace } };
  return { source: "", kind: namespaceKind, namespace: undefined, name: namespace, object, originalObject: object };
}

export const deployCommandOf = ({ owner }: Bundle): string =>
  owner?.type === "source" ? `wherry source sync ${owner.name}` : "wherry deploy";

/** Returns the ID under which the bundle's record is stored. Undefined for unnamed manifests, which have no record. */
export function deploymentIdOf({ project, projectName = project, name, namespace }: Bundle): DeploymentId | undefined {
  if (projectName !== undefined) return { type: "compose", name: projectName, namespace };
  return name === undefined ? undefined : { type: "manifests", name, namespace };
}
