/** A bundle is a set of objects that are previewed and applied together. */
import type { RestClient } from "../../client/rest/api_connection.ts";
import { customKinds } from "../../client/rest/custom_kinds.ts";
import { type DiscoveredGroup, discover } from "../../client/rest/discovery.ts";
import type { AnyObject } from "../../client/rest/object.ts";
import { allKinds } from "../../kinds/all.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import type { ServiceInfo } from "../compose/mounts.ts";
import { objectName } from "../compose/names.ts";
import { projectNamespace, projectNamespaceObject } from "../compose/namespace.ts";
import type { Composed } from "../compose/objects.ts";
import { findProjectNamespace } from "./compose/project_namespace.ts";
import { DeployError } from "./context.ts";
import { definedResources } from "./definitions.ts";
import { locationOf } from "./location.ts";
import { keyOf, type Manifest, refOf } from "./manifest.ts";
import type { Reader, ReadObject, ReadResult } from "./read/input.ts";
import { withoutMembership } from "./record/membership.ts";
import type { Owner } from "./record/record.ts";

export interface Bundle {
  /** The namespace of the objects that do not specify one. */
  readonly namespace: string;
  /** In the order in which they are applied. */
  readonly manifests: readonly Manifest[];
  /** The value of the project label. Undefined unless the objects are a Compose project. */
  readonly project?: string | undefined;
  /** The name of a set of manifests. Unnamed manifests have no record. */
  readonly name?: string | undefined;
  /** The generated variables that the files were read with. An apply stores them (generated_values.ts). */
  readonly generated?: Readonly<Record<string, string>> | undefined;
  /** Default: a user. */
  readonly owner?: Owner | undefined;
  /** The project's exact name (default: `project`). */
  readonly projectName?: string | undefined;
  /** `services`, `declared` and `generalNotes` are as in `Composed`. They are empty for manifests. */
  readonly services: readonly ServiceInfo[];
  readonly declared: readonly string[];
  readonly generalNotes?: readonly string[] | undefined;
  readonly notes: readonly string[];
}

/** Other objects cannot be created without these kinds, so they are applied first, in this order. */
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

/** Loads the parser only when it is used. */
export const readInThisProcess: Reader = async (input) => (await import("./read/read.ts")).readInput(input);

/**
 * Gives the objects their kinds and namespaces. `chosen` is the namespace that the user asked for. Without it,
 * manifests that name no namespace go to `fallback`.
 */
export async function resolveBundle(
  api: RestClient,
  read: ReadResult,
  chosen: string | undefined,
  fallback = "default",
): Promise<Bundle> {
  const { problem, objects, project } = read;
  if (problem !== undefined) throw new DeployError(problem);
  if (chosen && !/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/.test(chosen))
    throw new DeployError(
      `"${chosen}" is not a valid namespace: use at most 63 lower-case letters, digits and hyphens`,
    );
  const namespace = chosen || (project === undefined ? fallback : await findProjectNamespace(api, project));
  const kinds = new KindRegistry(allKinds);
  if (objects.some(({ object }) => kinds.byKind(object.apiVersion ?? "", object.kind ?? "") === undefined)) {
    const groups: DiscoveredGroup[] = [...(await discover(api, "/apis")), ...objects.flatMap(definedResources)];
    kinds.setCustom(customKinds(groups));
  }
  const manifests = objects.map((one) => identify(kinds, one, namespace));
  const seen = new Map<string, Manifest>();
  for (const manifest of manifests) {
    const what = `${manifest.kind.kind} ${manifest.name}`;
    if (chosen && (manifest.namespace ?? chosen) !== chosen)
      throw new DeployError(
        `${locationOf(manifest, "metadata.namespace")}: ${what} is in the namespace ${manifest.namespace}, but ${chosen} was chosen. Remove one of the two`,
      );
    const first = seen.get(keyOf(refOf(manifest)));
    if (first !== undefined)
      throw new DeployError(`${locationOf(manifest)}: ${what} is already defined in ${locationOf(first)}`);
    seen.set(keyOf(refOf(manifest)), manifest);
  }
  const { services = [], declared = [], generalNotes } = read;
  if (project === undefined)
    return { namespace, manifests: manifests.toSorted(byPrerequisites), services, declared, notes: read.notes };
  const isElsewhere = !chosen && namespace !== projectNamespace(project);
  const notes = isElsewhere
    ? [`the project ${project} already runs in the namespace ${namespace}, and stays there`]
    : [];
  return {
    namespace,
    manifests,
    project: objectName(project),
    projectName: project,
    services,
    declared,
    generalNotes,
    notes: [...notes, ...read.notes],
  };
}

/** The bundle of a project that the caller has read and converted. */
export function composeBundle(composed: Composed, namespace: string, source: string): Bundle {
  const { project, objects, notes, services, declared, generalNotes } = composed;
  const kinds = new KindRegistry(allKinds);
  return {
    namespace,
    project,
    services,
    declared,
    generalNotes,
    notes,
    manifests: objects.map((object) => identify(kinds, { source, object }, namespace)),
  };
}

/** The Namespace to create if the bundle needs one that it does not define. */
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
  return { source: "", kind: namespaceKind, namespace: undefined, name: namespace, object, given: object };
}

function byPrerequisites(a: Manifest, b: Manifest): number {
  const rank = ({ kind }: Manifest) => prerequisiteKinds.indexOf(kind.kind) + 1 || prerequisiteKinds.length + 1;
  return rank(a) - rank(b);
}

function identify(kinds: KindRegistry, read: ReadObject, fallback: string): Manifest {
  const { apiVersion = "", kind: kindName = "", metadata } = read.object;
  const kind = kinds.byKind(apiVersion, kindName);
  if (kind === undefined) {
    const known = kinds.byName(kindName);
    const hint =
      known === undefined
        ? "Check the spelling, or install its CustomResourceDefinition"
        : `Use apiVersion: ${known.apiVersion} and kind: ${known.kind}`;
    throw new DeployError(`${locationOf(read, "kind")}: the cluster has no kind ${kindName} in ${apiVersion}. ${hint}`);
  }
  const namespace = kind.namespaced ? metadata?.namespace || fallback : undefined;
  const object = withoutMembership(
    namespace === undefined ? read.object : { ...read.object, metadata: { ...metadata, namespace } },
  );
  return { ...read, kind, namespace, name: metadata?.name ?? "", object, given: read.object };
}
