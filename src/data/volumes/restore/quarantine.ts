/** Begins and ends the quarantine of a copy, or of a cluster that was restored for practice. See DESIGN.md. */
import type { Client } from "../../../client/client.ts";
import { requireNodesToEnforce } from "../../../client/node_versions.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { ignoreNotFound, isAlreadyExists } from "../../../kinds/meta/status_error.ts";
import { type NetworkPolicy, networkPolicyKind } from "../../../kinds/networking/network_policy.ts";
import { isMarkedAsCopy } from "../../../wherry_api/storage/namespace_copy.ts";
import {
  copyQuarantine,
  endQuarantineCommand,
  practiceQuarantine,
  type QuarantineScope,
  quarantineLabel,
  quarantineScopeOf,
} from "../../../wherry_api/storage/quarantine.ts";
import { BackupError } from "../../backup/backup_error.ts";
import type { RestorableObject } from "../../backup/restored_objects.ts";
import { kindOf } from "../trash/create_objects.ts";
import { metadataOf } from "../trash/undeleted_objects.ts";
import { podSpecsOf } from "./pod_specs.ts";

async function listQuarantines(client: Client, scope: QuarantineScope, namespace?: string) {
  const labelSelector = `${quarantineLabel}=${scope}`;
  return (await client.listAll(networkPolicyKind, { labelSelector, ...(namespace && { namespace }) })).items;
}

export async function createQuarantine(client: Client, policy: NetworkPolicy): Promise<void> {
  await client.create(networkPolicyKind, policy).catch((error: unknown) => {
    if (!isAlreadyExists(error)) throw error;
  });
}

/** Call this before any pod starts. Safe to repeat. */
export async function quarantineCluster(client: Client, serverIp: string): Promise<void> {
  for (const { metadata } of (await client.listAll(namespaceKind)).items)
    if (metadata.deletionTimestamp === undefined)
      await createQuarantine(client, practiceQuarantine(metadata.name, serverIp));
  // No policy applies to these pods. The API refuses their successors until the quarantine ends.
  for (const { metadata, spec } of (await client.listAll(podKind)).items)
    if (spec.hostNetwork && metadata.namespace !== "kube-system")
      await client.delete(podKind, metadata, { gracePeriodSeconds: 0 }).catch(ignoreNotFound);
}

/** Returns whether there was a quarantine. That of kube-system stands for the cluster, so it ends last. */
export async function endQuarantine(client: Client, scope: QuarantineScope, namespace?: string): Promise<boolean> {
  const policies = await listQuarantines(client, scope, namespace);
  const rank = ({ metadata }: (typeof policies)[number]) => Number(metadata.namespace === "kube-system");
  for (const { metadata } of policies.toSorted((a, b) => rank(a) - rank(b)))
    await client.delete(networkPolicyKind, metadata).catch(ignoreNotFound);
  return policies.length > 0;
}

export const isInPractice = async (client: Client): Promise<boolean> =>
  (await listQuarantines(client, "practice")).length > 0;

export const quarantinedCopies = async (client: Client): Promise<string[]> =>
  (await listQuarantines(client, "copy")).flatMap(({ metadata }) => metadata.namespace ?? []);

export interface QuarantineRequest {
  /** The namespace that is restored into. */
  readonly namespace: string;
  readonly isCopy: boolean;
  /** False with `--no-quarantine`. */
  readonly isWanted: boolean;
  /** The backup's objects, in `namespace`. */
  readonly objects: readonly RestorableObject[];
}

/** Returns the policies that the restore of a namespace must create before its workloads. */
export async function planQuarantine(client: Client, request: QuarantineRequest): Promise<NetworkPolicy[]> {
  if (!request.isWanted) return [];
  const { namespace } = request;
  const [practice] = await listQuarantines(client, "practice", "kube-system");
  const serverCidr = practice?.spec?.egress?.[0]?.to?.find(({ ipBlock }) => ipBlock)?.ipBlock?.cidr;
  const isQuarantinedCopy = await needsCopyQuarantine(client, request);
  if (isQuarantinedCopy) {
    const nodes = client.list(nodeKind).then(({ items }) => items);
    await requireNodesToEnforce(nodes, "put the copy in quarantine (--no-quarantine restores it without one)");
  }
  return [
    ...(serverCidr === undefined ? [] : [practiceQuarantine(namespace, serverCidr.replace(/\/\d+$/, ""))]),
    ...(isQuarantinedCopy ? [copyQuarantine(namespace)] : []),
  ];
}

async function needsCopyQuarantine(client: Client, { namespace, isCopy, objects }: QuarantineRequest) {
  const present = await client.get(namespaceKind, { name: namespace }).catch(ignoreNotFound);
  // The owner may have ended a copy's quarantine since its backup, so only a deleted copy gets it back.
  if (!isCopy) return present === undefined && objects.some(({ object }) => quarantineScopeOf(object) === "copy");
  if (present === undefined || (await listQuarantines(client, "copy", namespace)).length > 0) return true;
  if (!(await createsWorkload(client, namespace, objects))) return false;
  if (isMarkedAsCopy(present) || (await client.list(podKind, { namespace, limit: 1 })).items.length === 0) return true;
  throw new BackupError(
    `nothing was restored: the namespace ${namespace} has other pods, which the copy's quarantine would cut off too. Use --new-name with an unused name, or add --no-quarantine to let the copy use the original's outside services`,
  );
}

async function createsWorkload(client: Client, namespace: string, objects: readonly RestorableObject[]) {
  for (const each of objects.filter(({ object }) => podSpecsOf(object).length > 0)) {
    const { name } = metadataOf(each.object);
    if ((await client.get(kindOf(each), { namespace, name }).catch(ignoreNotFound)) === undefined) return true;
  }
  return false;
}

export function quarantineWarnings(policies: readonly NetworkPolicy[], namespace: string): string[] {
  if (!policies.some((policy) => quarantineScopeOf(policy) === "copy")) return [];
  return [
    `the copy has the original's credentials, so it is in quarantine: it reaches nothing outside itself, runs no CronJobs and raises no alerts. To end that, choose "End quarantine" on its page in the console, or run: ${endQuarantineCommand(namespace)}`,
  ];
}
