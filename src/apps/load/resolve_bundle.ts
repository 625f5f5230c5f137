/** Turns the objects that were read from an app's files into a bundle. */

import type { RestClient } from "../../client/rest/api_connection.ts";
import { customKinds } from "../../client/rest/custom_kinds.ts";
import { type DiscoveredGroup, discover } from "../../client/rest/discovery.ts";
import { allKinds } from "../../kinds/all.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { objectName } from "../compose/project/names.ts";
import { projectNamespace } from "../compose/project/namespace.ts";
import { DeployError } from "../model/api/context.ts";
import { apiGroupsDefinedBy } from "../model/api/definitions.ts";
import type { Bundle } from "../model/bundle.ts";
import { prerequisiteKinds } from "../model/bundle.ts";
import type { ParsedObject, Reader, ReadResult } from "../model/deploy_input.ts";
import { k3sKindAdvice } from "../model/objects/k3s_kinds.ts";
import { locationOf } from "../model/objects/location.ts";
import { keyOf, type Manifest, refOf } from "../model/objects/manifest.ts";
import { findFork } from "../model/record/find_fork.ts";
import { withoutAppliedByAnnotation } from "../model/record/membership.ts";
import { readRecord } from "../model/record/store.ts";
import { readSettings } from "../model/settings/saved.ts";
import { findProjectNamespace } from "./project/project_namespace.ts";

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
