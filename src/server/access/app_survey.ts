/** Finds an invitation's app, and what else a role in its namespace would reach. */

import { objectName } from "../../apps/compose/project/names.ts";
import type { LiveObject } from "../../apps/model/objects/manifest.ts";
import { findFork } from "../../apps/model/record/find_fork.ts";
import type { DeploymentRecord } from "../../apps/model/record/record.ts";
import type { Client } from "../../client/client.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { type AnyObject, anyObject } from "../../client/rest/object.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { statefulSetKind } from "../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../kinds/batch/cron_job.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Kind, KubeObject } from "../../kinds/kind.ts";
import { badRequest, ignoreNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { middlewareKind } from "../../kinds/traefik/objects.ts";
import { listAt } from "../../lib/record.ts";
import { pathAccess } from "../../wherry_api/access/host_access.ts";
import { apiTokenAccess, type Limits } from "../../wherry_api/access/limits.ts";
import { publishedPortsOf, reachOf } from "../../wherry_api/access/reach.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { listBindings } from "./bindings.ts";

const workloadKinds = [deploymentKind, statefulSetKind, daemonSetKind, cronJobKind, jobKind, podKind];

export async function findInvitedApp(
  api: RestClient,
  records: readonly DeploymentRecord[],
  name: string,
  namespace: string | undefined,
): Promise<DeploymentRecord> {
  const matches: DeploymentRecord[] = [];
  for (const record of records) {
    const { id, owner } = record;
    const isNamed = id.name === name || (owner.type === "source" && owner.name === name);
    if (isNamed && (namespace ?? id.namespace) === id.namespace && !(await findFork(api, id.namespace)))
      matches.push(record);
  }
  const [match, second] = matches;
  if (match === undefined)
    throw new StatusError(404, "NotFound", `there is no app ${JSON.stringify(name)}. Deploy it first`, {});
  if (second !== undefined)
    throw badRequest(
      `several apps are named ${name}. Choose a namespace with -n: ${matches.map(({ id }) => id.namespace).join(", ")}`,
    );
  if (match.id.namespace.startsWith("kube-"))
    throw badRequest(`${name} runs in ${match.id.namespace}, whose users control the cluster. Invite an admin instead`);
  return match;
}

export async function listObjects(client: Client, namespace: string): Promise<LiveObject[]> {
  const kinds = [...workloadKinds, serviceKind, ingressKind, middlewareKind, secretKind, configMapKind];
  const lists = kinds.map(async (kind) => {
    // Safe cast: only the fields that every object has are read through this type.
    const list = await client.listAll(kind as Kind<KubeObject>, { namespace }).catch(ignoreNotFound);
    return (list?.items ?? []).map((one) => ({ kind, namespace, name: one.metadata.name, object: anyObject(one) }));
  });
  return (await Promise.all(lists)).flat();
}

/** The names of the other apps in a namespace, and of the workloads that belong to no app. */
export function neighboursOf(
  invited: readonly DeploymentRecord[],
  records: readonly DeploymentRecord[],
  objects: readonly AnyObject[],
): string[] {
  const isOwned = ({ kind, metadata }: AnyObject) =>
    listAt(metadata, "ownerReferences").length > 0 ||
    records.some(
      ({ id, objects }) =>
        metadata?.labels?.[composeProjectLabel] === objectName(id.name) ||
        objects.some((one) => one.kind === kind && one.name === metadata?.name),
    );
  const loose = objects.filter((one) => workloadKinds.some(({ kind }) => kind === one.kind) && !isOwned(one));
  const otherApps = records.filter((record) => !invited.includes(record));
  return [...new Set([...otherApps.map(({ id }) => id.name), ...loose.map(({ metadata }) => metadata?.name ?? "")])];
}

/**
 * Returns `Limits.ownFiles`: the read-only mounts below the project's directory of which the release has a copy.
 * Invited users can edit a record, so it cannot add what the limits allow already.
 */
export function ownFilesAccessOf(records: readonly DeploymentRecord[], { allowed, ownFiles = [] }: Limits): string[] {
  const mounts = records.flatMap(({ services }) => services).flatMap(({ mounts }) => mounts);
  const found = mounts.flatMap(({ backing, identity, isWritable, digest }) => {
    const isInProject = identity?.type === "path" && !/^(\/|\.\.(\/|$)|\.$)/.test(identity.source);
    return backing.type === "hostPath" && isInProject && !isWritable && digest ? pathAccess(backing.path, false) : [];
  });
  return [...new Set([...ownFiles, ...found.filter((one) => !allowed.includes(one))])];
}

/** What the namespace has already, and must keep if its apps are to go on working. */
export async function presentAccessOf(client: Client, limits: Limits, objects: readonly AnyObject[]) {
  const { namespace } = limits;
  const hasApiRights = (await listBindings(client)).some(({ metadata, subjects = [] }) =>
    subjects.some(({ kind, name, namespace: own }) =>
      kind === "ServiceAccount"
        ? (own || metadata.namespace) === namespace
        : `${name}:`.startsWith(`system:serviceaccount${kind === "Group" ? "s" : ""}:${namespace}:`),
    ),
  );
  // Every plain pod has a token, which is worth nothing without a binding.
  const isMountedToken = (one: AnyObject, access: string) => one.kind === "Pod" && access === apiTokenAccess;
  const reach = objects.flatMap((one) => reachOf(one, limits).filter((access) => !isMountedToken(one, access)));
  return { reach: [...reach, ...(hasApiRights ? [apiTokenAccess] : [])], ports: objects.flatMap(publishedPortsOf) };
}
