/** A bundle is a set of objects that are previewed and applied together. */

import type { RestClient } from "../../client/rest/api_connection.ts";
import { customKinds } from "../../client/rest/custom_kinds.ts";
import { type DiscoveredGroup, discover } from "../../client/rest/discovery.ts";
import type { AnyObject } from "../../client/rest/object.ts";
import { allKinds } from "../../kinds/all.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import type { ExactImage } from "../../wherry_api/deploy/exact_images.ts";
import { type Note, noteOf } from "../../wherry_api/deploy/note.ts";
import type { ServiceInfo } from "../compose/mounts.ts";
import { objectName } from "../compose/names.ts";
import { projectNamespace, projectNamespaceObject } from "../compose/namespace.ts";
import { findProjectNamespace } from "./compose/project_namespace.ts";
import { DeployError } from "./context.ts";
import type { DebugRules } from "./debugging/rule.ts";
import { apiGroupsDefinedBy } from "./definitions.ts";
import { findFork } from "./fork/find.ts";
import { k3sKindAdvice } from "./k3s_kinds.ts";
import { locationOf } from "./location.ts";
import { keyOf, type Manifest, refOf } from "./manifest.ts";
import type { Hazard } from "./plan/hazard.ts";
import type { ParsedObject, Reader, ReadResult } from "./read/input.ts";
import { withoutAppliedByAnnotation } from "./record/membership.ts";
import type { Owner } from "./record/record.ts";
import { readRecord } from "./record/store.ts";
import type { AppDefinition } from "./settings/definition.ts";
import { readSettings } from "./settings/saved.ts";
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
   * generated_values.ts).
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

/** Parses the input files in the current process. The parser is imported on first use. */
export const readInThisProcess: Reader = async (input) => (await import("./read/read.ts")).readInput(input);

/**
 * Builds a bundle from parsed files by resolving each object's kind and namespace. `requestedNamespace` is the
 * namespace that the user asked for. If it is undefined, manifests without a namespace go to `defaultNamespace`.
 */
export async function resolveBundle(
  api: RestClient,
  readResult: ReadResult,
  requestedNamespace: string | undefined,
  defaultNamespace = "default",
): Promise<Bundle> {
  const { problem, objects, project, ambiguity } = readResult;
  if (problem !== undefined) throw new DeployError(problem);
  if (requestedNamespace && !/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/.test(requestedNamespace))
    throw new DeployError(
      `"${requestedNamespace}" is not a valid namespace: use at most 63 lower-case letters, digits and hyphens`,
    );
  const namespace =
    requestedNamespace || (project === undefined ? defaultNamespace : await findProjectNamespace(api, project));
  if (ambiguity !== undefined && project !== undefined) {
    const record = await readRecord(api, { type: "compose", name: project, namespace });
    const isDeployed = record?.services.length && !(await readSettings(api, record.id))?.isDockerfileApp;
    if (!isDeployed) throw new DeployError(`${ambiguity}: give it as the path, or leave the other out`);
  }
  const kinds = new KindRegistry(allKinds);
  if (objects.some(({ object }) => kinds.byKind(object.apiVersion ?? "", object.kind ?? "") === undefined)) {
    const groups: DiscoveredGroup[] = [...(await discover(api, "/apis")), ...objects.flatMap(apiGroupsDefinedBy)];
    kinds.setCustom(customKinds(groups));
  }
  // The original's files may name its namespace.
  const namesOther = objects.some(({ object }) => (object.metadata?.namespace || namespace) !== namespace);
  const origin = requestedNamespace && namesOther ? (await findFork(api, namespace))?.origin : undefined;
  const moved = ({ object, ...rest }: ParsedObject): ParsedObject =>
    origin !== undefined && object.metadata?.namespace === origin
      ? { ...rest, object: { ...object, metadata: { ...object.metadata, namespace } } }
      : { ...rest, object };
  const manifests = objects.map((one) => resolveManifest(kinds, moved(one), namespace));
  const manifestsByKey = new Map<string, Manifest>();
  for (const manifest of manifests) {
    const displayName = `${manifest.kind.kind} ${manifest.name}`;
    if (requestedNamespace && (manifest.namespace ?? requestedNamespace) !== requestedNamespace)
      throw new DeployError(
        `${locationOf(manifest, "metadata.namespace")}: ${displayName} is in the namespace ${manifest.namespace}, but ${requestedNamespace} was chosen. Remove one of the two`,
      );
    const first = manifestsByKey.get(keyOf(refOf(manifest)));
    if (first !== undefined)
      throw new DeployError(`${locationOf(manifest)}: ${displayName} is already defined in ${locationOf(first)}`);
    manifestsByKey.set(keyOf(refOf(manifest)), manifest);
  }
  const { services = [], declared = [] } = readResult;
  if (project === undefined)
    return { namespace, manifests: manifests.toSorted(byPrerequisites), services, declared, notes: readResult.notes };
  const isInOtherNamespace = !requestedNamespace && namespace !== projectNamespace(project);
  const notes = isInOtherNamespace
    ? [noteOf`KeptNamespace: the project ${project} already runs in the namespace ${namespace}, and stays there`]
    : [];
  return {
    namespace,
    manifests,
    project: objectName(project),
    projectName: project,
    services,
    declared,
    domain: readResult.domain?.host,
    isDockerfileApp: readResult.isDockerfileApp,
    builtTags: readResult.builds?.map(({ image }) => image),
    fileNotes: [...notes, ...readResult.notes],
    notes: [],
  };
}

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

function byPrerequisites(a: Manifest, b: Manifest): number {
  const rank = ({ kind }: Manifest) => prerequisiteKinds.indexOf(kind.kind) + 1 || prerequisiteKinds.length + 1;
  return rank(a) - rank(b);
}

function resolveManifest(kinds: KindRegistry, parsed: ParsedObject, defaultNamespace: string): Manifest {
  const { apiVersion = "", kind: kindName = "", metadata } = parsed.object;
  const kind = kinds.byKind(apiVersion, kindName);
  if (kind === undefined) {
    const similarKind = kinds.byName(kindName);
    const hint =
      similarKind === undefined
        ? (k3sKindAdvice(apiVersion, kindName) ?? "Check the spelling, or install its CustomResourceDefinition")
        : `Use apiVersion: ${similarKind.apiVersion} and kind: ${similarKind.kind}`;
    throw new DeployError(
      `${locationOf(parsed, "kind")}: the cluster has no kind ${kindName} in ${apiVersion}. ${hint}`,
    );
  }
  const namespace = kind.namespaced ? metadata?.namespace || defaultNamespace : undefined;
  const object = withoutAppliedByAnnotation(
    namespace === undefined ? parsed.object : { ...parsed.object, metadata: { ...metadata, namespace } },
  );
  return { ...parsed, kind, namespace, name: metadata?.name ?? "", object, originalObject: parsed.object };
}

export const deployCommandOf = ({ owner }: Bundle): string =>
  owner?.type === "source" ? `wherry source sync ${owner.name}` : "wherry deploy";
