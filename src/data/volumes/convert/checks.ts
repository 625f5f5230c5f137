/** Finds the obstacles to a conversion or to failover, before anything changes. */

import { markFormatInUse } from "../../../client/stored_formats.ts";
import { isBoundTo } from "../../../cluster/inventory/volume_items.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { resourceQuotaKind } from "../../../kinds/core/resource_quota.ts";
import { ignoreNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import { checkReplicationParameters, replicatedDriver } from "../../../kinds/storage/replicated.ts";
import { storageClassKind } from "../../../kinds/storage/storage_class.ts";
import { describeHold, holdOf } from "../../../kinds/storage/volume_hold.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import type { ClaimToConvert, ConversionRequest } from "../../../wherry_api/deploy/failover.ts";
import { isNodeReady } from "../../../wherry_api/node/node_ready.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { builtInReplicatedClass } from "../../../wherry_api/storage/replicated_classes.ts";
import type { VolumeCluster } from "../cluster.ts";
import { volumeSizesOperation } from "../listing/volume_sizes.ts";
import { locationOf } from "../move/move_record.ts";
import { bytesOf, capacityBytesOf, whyUnsupported } from "../pool/claim_checks.ts";
import { readCopyStatusByNode } from "../replication/copy_status.ts";
import type { Member } from "./conversion.ts";
import { poolRoomOperation, type Room } from "./operations.ts";

export interface CheckContext extends VolumeCluster {
  serverNames(): readonly string[];
  toleratesServerFailure(): boolean;
}

const gibibyte = 2 ** 30;
/** The size of a Compose volume that names none. */
const defaultBytes = 10 * gibibyte;
/** What a pool needs beside the data: metadata, and the changes between two copies. */
const withMargin = (bytes: number) => bytes * 1.1 + 200e6;
const callOptions = { timeoutMs: 10_000 };

export async function checkConversion(context: CheckContext, request: ConversionRequest) {
  const { namespace, claims, needsFailover, needsSyncWrites } = request;
  // A server without a Node runs no pods, and stores no copies.
  const servers = (await context.client.list(nodeKind)).items
    .map(({ metadata }) => metadata.name)
    .filter((name) => context.serverNames().includes(name));
  const found = await Promise.all(claims.map((claim) => memberOf(context, namespace, claim)));
  const members = found.filter((one) => typeof one !== "string");
  const holders = members.map(({ node }) => node);
  const nodes = new Set(needsFailover ? [...servers, ...holders] : holders);
  const rooms = new Map(
    await Promise.all([...nodes].map(async (node) => [node, await roomOn(context, node)] as const)),
  );
  const problems = [
    ...(needsFailover || needsSyncWrites ? serverCountProblems(servers.length, context.toleratesServerFailure()) : []),
    ...(needsSyncWrites ? await syncWritesProblems(context) : []),
    ...found.filter((one) => typeof one === "string"),
    ...roomProblems(members, rooms, needsFailover ? servers : undefined),
    ...(needsFailover ? holders.flatMap((node) => watchdogProblems(node, rooms.get(node))) : []),
    ...(await quotaProblems(context, namespace, members)),
  ];
  return { members, problems: [...new Set(problems)] };
}

function serverCountProblems(count: number, toleratesFailure: boolean): string[] {
  const join = 'To add one, run "wherry token create"';
  if (count < 2)
    return [`failover needs three servers, or two and a witness, and this cluster has one server. ${join}`];
  if (toleratesFailure) return [];
  return [`failover needs a third server or a witness: the cluster stops if one of two is lost. ${join}`];
}

/** The leader records the format later, when it marks the first volume. */
async function syncWritesProblems({ client }: CheckContext): Promise<string[]> {
  const versionProblems = await markFormatInUse(client, "sync-writes", { isDryRun: true }).then(
    () => [],
    (error: unknown) => (error instanceof StatusError && error.code === 409 ? [error.message] : Promise.reject(error)),
  );
  const absent = (await client.list(nodeKind, {})).items.filter((node) => !isNodeReady(node));
  return [
    ...versionProblems,
    ...absent.map(
      ({ metadata }) =>
        `${metadata.name} is not ready, so its proxy could go on answering without waiting for a copy. Start Wherry there, or remove the node`,
    ),
  ];
}

function watchdogProblems(node: string, room: Room | string | undefined): string[] {
  if (typeof room !== "object" || room.watchdogProblem === undefined) return [];
  return [
    `${node} has no watchdog, which failover needs: ${room.watchdogProblem}. Install a kernel that has the module, or see "Watchdogs" in the manual for --watchdog-device none`,
  ];
}

const unreachable = (node: string) => `the server ${node} does not respond. Start it, or remove it from the cluster`;

/** Returns the problem instead if the node cannot have a pool. */
function roomOn({ nodeRpc }: CheckContext, node: string): Promise<Room | string> {
  return nodeRpc.call(node, poolRoomOperation, {}, callOptions).then(
    (room) => (room.unsupported === undefined ? room : `${node} cannot store replicated volumes: ${room.unsupported}`),
    () => unreachable(node),
  );
}

/** With `servers`, one of them besides a volume's own must have room for its copy. */
export function roomProblems(
  members: readonly Pick<Member, "node" | "usedBytes">[],
  rooms: ReadonlyMap<string, Room | string>,
  servers: readonly string[] | undefined,
): string[] {
  const problems = [...rooms.values()].filter((room) => typeof room === "string");
  if (problems.length > 0) return problems;
  const free = new Map([...rooms].map(([node, room]) => [node, typeof room === "string" ? 0 : room.freeBytes]));
  const needs = [...Map.groupBy(members, ({ node }) => node)].map(([node, own]) => ({
    node,
    bytes: withMargin(own.reduce((sum, { usedBytes }) => sum + usedBytes, 0)),
  }));
  const take = (node: string, bytes: number, purpose: string) => {
    const freeBytes = free.get(node) ?? 0;
    if (freeBytes >= bytes) free.set(node, freeBytes - bytes);
    else
      problems.push(
        `${node} has ${formatBytes(freeBytes)} free, and needs ${formatBytes(bytes)} for ${purpose}. Free some space there, or enlarge its disk`,
      );
  };
  for (const { node, bytes } of needs) take(node, bytes, "the converted volumes beside the old ones");
  for (const { node, bytes } of needs) {
    const others = (servers ?? []).filter((other) => other !== node);
    const [roomiest] = others.sort((a, b) => (free.get(b) ?? 0) - (free.get(a) ?? 0));
    if (roomiest !== undefined) take(roomiest, bytes, `a copy of the volumes on ${node}`);
  }
  return problems;
}

/** Returns the problem instead if the claim cannot be converted. */
async function memberOf(
  context: CheckContext,
  namespace: string,
  { claim: name, className }: ClaimToConvert,
): Promise<Member | string> {
  const { client, nodeRpc } = context;
  const storageClass =
    (await client.get(storageClassKind, { name: className }).catch(ignoreNotFound)) ??
    builtInReplicatedClass(className);
  const parameters = storageClass?.parameters ?? {};
  if (storageClass?.provisioner !== replicatedDriver || checkReplicationParameters(parameters, "").length > 0)
    return `the volume ${name} cannot get the class ${className}: only a change to a replicated class keeps the data. Restore its class, or use a new volume`;
  const claim = await client.get(persistentVolumeClaimKind, { namespace, name });
  const { volumeName } = claim.spec;
  const source = volumeName && (await client.get(persistentVolumeKind, { name: volumeName }).catch(ignoreNotFound));
  if (!source || !isBoundTo(claim, source))
    return `the volume ${name} has no data yet, and cannot change its class. Delete it first: wherry delete pvc ${name} -n ${namespace}`;
  const location = locationOf(source);
  const hold = holdOf(source);
  const cannot = `the volume ${name} cannot become replicated`;
  if (location === undefined) return `${cannot}: Wherry did not create its directory. Copy its files into a new volume`;
  if (hold !== undefined) return `${cannot} now: ${describeHold(hold)}`;
  if (claim.metadata.deletionTimestamp !== undefined) return `${cannot}: it is being deleted`;
  const { nodeName: node, path } = location;
  const volumes = [{ name: source.metadata.name, path }];
  const sizes = await nodeRpc.call(node, volumeSizesOperation, { volumes }).catch(() => undefined);
  if (sizes === undefined) return unreachable(node);
  const usedBytes = sizes[source.metadata.name];
  if (usedBytes === undefined)
    return `${cannot}: its directory ${path} is missing on ${node}. Restore it from a backup first`;
  const size = sizeFor(source, usedBytes);
  const unsupported = whyUnsupported(
    { ...claim, spec: { ...claim.spec, resources: { requests: { storage: size } } } },
    parameters,
  );
  if (unsupported !== undefined) return `${cannot}: ${unsupported}`;
  const statuses = await readCopyStatusByNode(
    context,
    [...new Set([node, ...context.serverNames()])],
    source.metadata.name,
  );
  const epoch = 1 + Math.max(0, ...[...statuses.values()].map((status) => status.epoch ?? 0));
  return { claim: name, className, node, usedBytes, size, epoch, source };
}

/** A local volume's size is rarely enforced, and a replicated one's always is. So it gets room to grow. */
export function sizeFor(source: Member["source"], usedBytes: number): string {
  const isNominal = imageVolumeOf(source) !== undefined;
  if (!isNominal && 2 * usedBytes <= capacityBytesOf(source)) return source.spec.capacity?.storage ?? "0";
  return `${Math.ceil(Math.max(2 * usedBytes, isNominal ? defaultBytes : 0) / gibibyte)}Gi`;
}

/** Admission would reject the claim's new class only after its data has been converted. */
async function quotaProblems({ client }: CheckContext, namespace: string, members: readonly Member[]) {
  const added = new Map<string, number>();
  const add = (key: string, amount: number) => added.set(key, (added.get(key) ?? 0) + amount);
  for (const { className, size, source } of members) {
    add(`${className}.storageclass.storage.k8s.io/persistentvolumeclaims`, 1);
    add(`${className}.storageclass.storage.k8s.io/requests.storage`, bytesOf(size));
    add("requests.storage", bytesOf(size) - capacityBytesOf(source));
  }
  return (await client.list(resourceQuotaKind, { namespace })).items.flatMap(({ metadata, spec, status }) =>
    [...added].flatMap(([key, amount]) =>
      amount > 0 && spec?.hard?.[key] !== undefined && bytesOf(status?.used?.[key]) + amount > bytesOf(spec.hard[key])
        ? `the replicated volumes would exceed ${key} of the quota ${metadata.name}. Have an administrator raise it`
        : [],
    ),
  );
}
