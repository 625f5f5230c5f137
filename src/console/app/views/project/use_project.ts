/** Gathers what the tabs of an app's page share: how the app was deployed, and what the user may do with it. */

import type { DeployRequest } from "../../../../apps/deploy/protocol/protocol.ts";
import type { DeploymentId } from "../../../../apps/model/record/record.ts";
import type { Release } from "../../../../apps/model/releases/release.ts";
import type { InForce } from "../../../../apps/model/settings/in_force.ts";
import type { Source } from "../../../../apps/sources/definition/source.ts";
import { isFork } from "../../../../wherry_api/storage/fork.ts";
import { isMarkedAsCopy } from "../../../../wherry_api/storage/namespace_copy.ts";
import type { Cluster } from "../../cluster.ts";
import { linkTo } from "../../hooks.ts";
import { type OriginCandidates, originOf } from "../../model/origins.ts";
import type { Project } from "../../model/projects.ts";
import { useOrigins } from "../../origins.ts";
import { openShell, useAccessReviews } from "../../permissions.ts";
import { useNamespace } from "../forks/fork_banner.tsx";
import { useReleases } from "../releases/use_releases.ts";
import { useLegacyFilesId, useSavedFiles, useSourceInForce } from "./saved_files.tsx";

const permissions = {
  operate: { verb: "patch", group: "apps", resource: "deployments" },
  remove: { verb: "delete", group: "apps", resource: "deployments" },
  addDomain: { verb: "create", group: "networking.k8s.io", resource: "ingresses" },
  readSecrets: { verb: "get", resource: "secrets" },
  openShell,
  sync: { verb: "patch", group: "wherry", resource: "sources" },
  changeSource: { verb: "update", group: "wherry", resource: "sources" },
} as const;

export type Permissions = Readonly<Partial<Record<keyof typeof permissions, boolean>>>;

export interface ProjectDetails extends Project {
  readonly origins: OriginCandidates;
  readonly sources: readonly Source[];
  /** Workloads that share only a namespace or a label may come from several deploys. */
  readonly deployments: readonly DeploymentId[];
  /** Undefined unless one deploy made the app. */
  readonly id: DeploymentId | undefined;
  /** The releases of `id`, newest first. */
  readonly releases: readonly Release[];
  /** Deploys the newest release again. Undefined for a Git app, and if the user may not deploy. */
  readonly saved: DeployRequest | undefined;
  /** The Git source that holds a Compose app's settings, if the user may change those. */
  readonly editedSource: Source | undefined;
  /** Whether the user can change the domains, variables and settings. Manifests have none. */
  readonly isEditable: boolean;
  /** What runs, if that can differ from `saved` or `editedSource`. */
  readonly inForce: InForce | undefined;
  readonly routeDrift: string | undefined;
  readonly isFork: boolean;
  /** True for a fork too. */
  readonly isCopy: boolean;
  readonly may: Permissions;
  /** False until the fields above are final. */
  readonly isLoaded: boolean;
  readonly linkTo: (...parts: readonly string[]) => string;
}

export interface ProjectTabProps {
  readonly project: ProjectDetails;
  /** The parts of the URL after the tab's name. */
  readonly params: readonly string[];
  readonly cluster: Cluster;
  readonly nowMs: number;
}

export function useProject(project: Project): ProjectDetails {
  const { namespace, name } = project;
  const apps = project.apps.toSorted((a, b) => a.name.localeCompare(b.name));
  const origins = useOrigins(namespace);
  const appOrigins = apps.map((app) => originOf(origins, app));
  const sources = [...new Set(appOrigins.flatMap(({ source }) => source ?? []))];
  const records = [...new Set(appOrigins.flatMap(({ record }) => record ?? []))];
  const deployments = records.map(({ id }) => ({ ...id, namespace }));
  const id = deployments.length === 1 ? deployments[0] : undefined;
  const releases = useReleases(namespace)(id);
  const may = usePermissions(namespace);
  const isCompose = project.origin === "compose";
  const mayHaveFiles = origins.loaded && sources.length === 0 && may?.operate === true;
  const legacyFiles = useLegacyFilesId(project, mayHaveFiles && !isCompose && records.length === 0);
  const [newest] = releases;
  const version = [newest?.number, newest?.isSaved, newest?.isApplied, newest?.outcome].join();
  const saved = useSavedFiles(id ?? (isCompose ? project : legacyFiles.id), mayHaveFiles, version);
  const editedSource = isCompose && may?.sync && may.readSecrets ? sources[0] : undefined;
  const ofSource = useSourceInForce(editedSource, version);
  const namespaceObject = useNamespace(namespace);
  return {
    ...project,
    apps,
    origins,
    sources,
    deployments,
    id,
    releases,
    editedSource,
    saved: saved.request,
    isEditable: isCompose && (editedSource ?? saved.request) !== undefined,
    inForce: ofSource.inForce ?? saved.inForce,
    routeDrift: ofSource.routeDrift ?? saved.routeDrift,
    isFork: isFork(namespaceObject),
    isCopy: isMarkedAsCopy(namespaceObject),
    may: may ?? {},
    isLoaded: origins.loaded && may !== undefined && legacyFiles.loaded && saved.loaded && ofSource.loaded,
    linkTo: (...parts) => linkTo("project", namespace, name, ...parts),
  };
}

/** Undefined until the server has answered. */
export const usePermissions = (namespace: string | undefined): Permissions | undefined =>
  useAccessReviews(namespace, permissions);
