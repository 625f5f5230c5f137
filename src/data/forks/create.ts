/** Creates a fork: checks, the marked Namespace, a backup, the volumes, the objects, and last the routes. */

import { withCurrentPasswords } from "../../apps/apply/databases/current_passwords.ts";
import { usesAddressVariables } from "../../apps/load/fork/addresses.ts";
import { deleteFork } from "../../apps/load/fork/client.ts";
import { ingressInFork } from "../../apps/load/fork/routes.ts";
import { forkClaim } from "../../apps/load/fork/storage.ts";
import { withAutoHost } from "../../apps/model/settings/auto_host.ts";
import { anyObject } from "../../client/rest/object.ts";
import { markFormatInUse } from "../../client/stored_formats.ts";
import type { Item } from "../../cluster/inventory/item.ts";
import { rfc3339, sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { nameSuffix } from "../../env/random.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { serviceAccountKind } from "../../kinds/core/service_account.ts";
import { dnsLabelProblems } from "../../kinds/machinery/names.ts";
import { isAlreadyExists } from "../../kinds/meta/status_error.ts";
import { childAbortController } from "../../lib/abort.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import { fieldOf } from "../../lib/record.ts";
import { addressInHost, urlOfHost } from "../../wherry_api/networking/apps_domain.ts";
import { replayedText } from "../../wherry_api/storage/continuous_backup.ts";
import { type ForkRecord, forkNamespace, forkOf, isFork } from "../../wherry_api/storage/fork.ts";
import type { CreatedFork, ForkedVolume, ForkRequest } from "../../wherry_api/storage/fork_api.ts";
import { egressProblem } from "../../wherry_api/storage/fork_egress.ts";
import { BackupError } from "../backup/backup_error.ts";
import type { BackedUpObject } from "../backup/objects.ts";
import type { RestorableObject } from "../backup/restored_objects.ts";
import type { BackupSchedule } from "../backup/schedule.ts";
import { isConsistent } from "../volumes/repository/tags.ts";
import { readyNodes } from "../volumes/restore/group_node.ts";
import { withNodeNames } from "../volumes/restore/node_names.ts";
import { findReleasesInLog } from "../volumes/restore/other_releases.ts";
import { getIfExists } from "../volumes/restore/restore_volume.ts";
import { createIfMissing } from "../volumes/trash/create_objects.ts";
import { type ForkContext, ForkObstacle, type ForkOutput, NotInBackup } from "./context.ts";
import { findKeptItems } from "./kept.ts";
import { type ForkRef, keepForkAlive, leaseMs, updateFork } from "./lease.ts";
import { objectsForFork } from "./objects.ts";
import { objectsOfApp, readLiveNamespace, savedNamespace } from "./original.ts";
import { fillClaim } from "./restore.ts";
import { checkDiskSpace, checkMemory, measure } from "./room.ts";
import { checkHostsAreFree, passwordSecret, planRoutes, type Routes } from "./routes.ts";
import {
  backUpForFork,
  type ForkSource,
  openEarlierBackup,
  openForkSource,
  requireDestination,
  withRecovery,
} from "./source.ts";
import { saveSourceVariables } from "./source_variables.ts";
import { databasesFirst, inStartOrder } from "./start_order.ts";
import { entryIn, itemsOf, planVolumes } from "./volumes.ts";

const deleteAttempts = 15;

/** What the checks have found out. Nothing has been changed yet. */
interface Prepared {
  /** Undefined for a fork without data. */
  readonly schedule: BackupSchedule | undefined;
  /** Undefined if the backup is still to be taken. */
  readonly source: ForkSource | undefined;
  readonly all: readonly BackedUpObject[];
  readonly objects: readonly BackedUpObject[];
  readonly items: readonly Item[];
  /** Those of `items` that get kept data. */
  readonly kept: readonly Item[];
  readonly sizes: ReadonlyMap<string, number>;
  readonly routes: Routes;
  nodeOf(item: Item): string;
}

/** Resolves when the objects and the data are there. After an error or an abort, the fork has been deleted. */
export async function createFork(context: ForkContext, request: ForkRequest, output: ForkOutput): Promise<CreatedFork> {
  const { client, clock } = context;
  const { name, purpose, app, allowEgress, isPublic, tls, ttlMs } = request;
  const prepared = await prepare(context, request);
  const { hosts, domains } = prepared.routes;
  const expiresAt = rfc3339(clock.now() + leaseMs);
  const record: ForkRecord = { purpose, app, isComplete: false, expiresAt, allowEgress, hosts, domains, tls, isPublic };
  // Drills and rehearsals are checked under the original's hostnames.
  if (purpose === "fork" && prepared.objects.some(({ object }) => usesAddressVariables(anyObject(object))))
    record.movesAddresses = true;
  const labels = anyObject(prepared.all[0]?.object).metadata?.labels ?? {};
  context.signal.throwIfAborted();
  const { metadata: fork } = await client
    .create(namespaceKind, forkNamespace(name, request.namespace, record, labels))
    .catch((error: unknown) => Promise.reject(isAlreadyExists(error) ? nameTakenError(name) : error));
  output({ type: "started", uid: fork.uid });
  const work = childAbortController(context.signal);
  const renewal = childAbortController(context.signal);
  const renewing = keepForkAlive(context, fork, renewal.signal).catch((error: unknown) => work.abort(error));
  try {
    const { created, mounts } = await fill(
      { ...context, signal: work.signal },
      request,
      prepared,
      record,
      output,
    ).finally(() => renewal.abort());
    await renewing;
    work.signal.throwIfAborted();
    const end = ttlMs === undefined ? undefined : rfc3339(clock.now() + ttlMs);
    await updateFork(client, fork, { mounts, backup: created.backup, isComplete: true, expiresAt: end });
    return created;
  } catch (error) {
    await removeFork(context, fork);
    throw work.signal.aborted ? work.signal.reason : error;
  } finally {
    work.abort();
  }
}

/** Retries through a leader change. If that fails too, the fork expires. */
export async function removeFork({ api, clock }: ForkContext, { name, uid }: ForkRef): Promise<void> {
  const deadlineMs = clock.monotonicMs() + deleteAttempts * 1000;
  while (clock.monotonicMs() < deadlineMs)
    try {
      return await deleteFork({ api, clock }, name, uid);
    } catch {
      await sleep(clock, 1000);
    }
}

const nameTakenError = (name: string, advice = "Choose another name") =>
  new BackupError(`the name ${name} is taken, because a namespace has it. ${advice}`);

async function checkRequest({ client }: ForkContext, { name, namespace, hosts = [], ...request }: ForkRequest) {
  if (dnsLabelProblems(name).length > 0 || name.startsWith("kube-"))
    throw new BackupError(
      `${JSON.stringify(name)} cannot be a fork's name: use at most 63 lower-case letters, digits and hyphens, and do not begin with "kube-"`,
    );
  if (dnsLabelProblems(namespace).length > 0 || !/[a-z0-9]/i.test(request.app ?? "a"))
    throw new BackupError(`there is no app or namespace named ${JSON.stringify(request.app ?? namespace)}`);
  if (namespace.startsWith("kube-"))
    throw new BackupError(`the namespace ${namespace} belongs to the cluster, and cannot be forked`);
  if (request.purpose === "preview")
    throw new BackupError("only a Git source creates previews: see wherry source set --previews");
  const problem = egressProblem(request.allowEgress);
  if (problem !== undefined) throw new BackupError(`--allow-egress: ${problem}`);
  if (hosts.length === 0 && (request.isPublic || request.tls))
    throw new BackupError(`${request.isPublic ? "--public" : "--tls"} applies only to a domain: add one with --host`);
  const present = await getIfExists(client, namespaceKind, { name });
  if (present?.metadata.deletionTimestamp) throw nameTakenError(name, "It is being deleted, so try again in a moment");
  if (present)
    throw nameTakenError(name, isFork(present) ? `Choose another name, or run: wherry fork delete ${name}` : undefined);
  if (name === namespace) throw new BackupError(`a fork cannot have the name of its original, ${name}`);
  const origin = forkOf(await getIfExists(client, namespaceKind, { name: namespace }))?.origin;
  if (origin !== undefined) throw new BackupError(`${namespace} is a fork itself: fork its original, ${origin}`);
}

async function prepare(context: ForkContext, request: ForkRequest): Promise<Prepared> {
  const { client, random } = context;
  const { namespace, app, data } = request;
  const isDrill = request.purpose === "drill";
  await checkRequest(context, request);
  let schedule = data === "none" || data === "kept" ? undefined : await requireDestination(context);
  const live = await readLiveNamespace(client, namespace);
  const opened =
    schedule === undefined || data === "none" || data === "new-backup" || data === "kept"
      ? undefined
      : await openEarlierBackup(context, schedule, data, request);
  const archive = opened?.archive;
  const { objects: saved, volumes } = archive ? savedNamespace(archive, namespace, random) : live;
  const liveSecrets = live.objects.flatMap(({ plural, object }) => (plural === "secrets" ? [object] : []));
  const all = withCurrentPasswords(saved, liveSecrets);
  const objects = objectsOfApp(all, app);
  const liveObjects = objectsOfApp(live.objects, app);
  const title =
    app === undefined ? `app or namespace named ${namespace}` : `app named ${app} in the namespace ${namespace}`;
  if (objects.length === 0)
    throw archive
      ? new NotInBackup(`${opened?.path} has no ${title}`)
      : new BackupError(`there is no ${title}: see wherry status`);
  const hosts = (request.hosts ?? []).map(async (host) => {
    const { change } = await withAutoHost(context.api, { name: request.name }, undefined, { host });
    return change.host;
  });
  const routes = planRoutes(objects, await Promise.all(hosts));
  await checkHostsAreFree(context, request.name, routes.hosts);
  await markFormatInUse(client, "forks");

  // The data goes where the original's is, so that pinned services and images without a registry are there too.
  const ready = await readyNodes(context);
  const nodeOf = ({ node = "" }: Item) => (ready.includes(node) ? node : ready[0]);
  const current = itemsOf(objects, volumes);
  const kept = data === "kept" ? await findKeptItems(context, current) : [];
  const items = current.map((item) => kept.find(({ id }) => id === item.id) ?? item);
  const source = opened && (await withRecovery(context, opened, request, items));
  const isFresh = data === "new-backup" || data === "kept";
  const isSaved = (item: Item) => item.isReadOnly || item.coverage.action === "save" || kept.includes(item);
  const toSave = isFresh ? items.filter(isSaved) : [];
  if (toSave.some((item) => !item.isReadOnly && !kept.includes(item))) schedule ??= await requireDestination(context);
  const mayBeCopied = (item: Item) => !isDrill && item.volume === undefined && (item.isReadOnly || data === "none");
  const toMeasure = items.filter(
    (item) => (toSave.includes(item) || mayBeCopied(item)) && item.coverage.action !== "excluded",
  );
  const sizes = await measure(
    context,
    toMeasure.filter((item) => (item.node ?? nodeOf(item)) === nodeOf(item)),
    nodeOf,
  );
  const needs = isFresh
    ? toSave.map((item) => ({ item, bytes: sizes.get(item.id) ?? 0 }))
    : planVolumes({ objects, items, kept, sizes, source }).volumes;
  await checkDiskSpace(
    context,
    needs.map(({ item, bytes }) => ({ node: nodeOf(item), bytes })),
  );
  const pods = liveObjects.flatMap(({ plural, object }) =>
    plural === "pods" ? String(fieldOf(object, "metadata", "name")) : [],
  );
  const tiedPods = itemsOf(liveObjects, live.volumes).flatMap(({ workloads }) =>
    workloads.flatMap(({ pod }) => pod?.metadata.name ?? []),
  );
  if (!request.ignoresMemory) await checkMemory(context, namespace, pods, tiedPods);
  return { schedule, source, all, objects, items, kept, sizes, routes, nodeOf };
}

async function fill(
  context: ForkContext,
  request: ForkRequest,
  prepared: Prepared,
  record: ForkRecord,
  output: ForkOutput,
) {
  const { name } = request;
  const { schedule, items, kept, routes, nodeOf } = prepared;
  let { source } = prepared;
  if (source === undefined && schedule !== undefined) {
    const backup = await backUpForFork(
      context,
      schedule,
      name,
      items.filter((item) => !item.isReadOnly && !kept.includes(item)),
      output,
    );
    source = await openForkSource(context, schedule, backup, { isAlone: true });
  }
  const { volumes, mounts } = planVolumes({ ...prepared, source });
  // The backup may have used space on the same disk.
  await checkDiskSpace(
    context,
    volumes.map(({ item, bytes }) => ({ node: nodeOf(item), bytes })),
  );
  const { objects, notes } = objectsForFork(prepared.all, prepared.objects, [request.namespace, name], {
    ...record,
    mounts,
  });
  if (source !== undefined) output({ type: "line", text: `Restoring ${source.name}` });

  const results: ForkedVolume[] = [];
  const warnings =
    prepared.source && !source?.archive
      ? [
          "the cluster has no key for that backup's objects, so the fork has the current services and settings with the backup's data",
        ]
      : [];
  for (const volume of volumes) {
    const { item, claim, data, bytes, problem } = volume;
    const isClaim = ({ plural, object }: RestorableObject) =>
      plural === "persistentvolumeclaims" && fieldOf(object, "metadata", "name") === claim;
    const size = mounts.find((mount) => mount.claim === claim)?.size ?? "";
    const manifest =
      objects.find(isClaim)?.object ?? item.claim ?? forkClaim(claim, size, { namespace: name, project: undefined });
    const target = { namespace: name, node: nodeOf(item), repository: source?.repository, manifest: { ...manifest } };
    const { restoredBytes = 0, replayed } =
      (data && (await fillClaim(context, { ...volume, ...target, data }, output))) ?? {};
    const time = replayed?.time ?? (typeof data === "object" ? data.time : undefined);
    // The times differ only if a log is replayed.
    const when = replayed
      ? `, and ${replayedText(replayed)}`
      : time && source?.recovery?.logs.size
        ? `, as of ${time}`
        : "";
    // The backup's sizes include the holes of sparse files, and `restoredBytes` does not.
    const shownBytes = restoredBytes && (typeof data === "object" ? (data.savedBytes ?? restoredBytes) : restoredBytes);
    const origin = data === "kept" ? ` from ${item.path?.match(/kept-epoch[^/]*/)?.[0]} on ${item.node}` : "";
    if (data !== undefined)
      output({
        type: "line",
        text: `${typeof data === "object" ? "Restored" : "Copied"} ${item.title}${origin}: ${formatBytes(shownBytes)}${when}`,
      });
    if (kept.length > 0 && data !== "kept" && !item.isReadOnly && problem === undefined)
      warnings.push(`the ${item.title} has no kept data, so the fork has ${data ? "its current data" : "it empty"}`);
    if (problem !== undefined) warnings.push(`the ${item.title} is empty in the fork, because ${problem}`);
    if (typeof data === "object") warnings.push(...data.warnings.map((warning) => `${item.title}: ${warning}`));
    const earlier = [...(source?.manifests.keys() ?? [])].map(
      (backup) => (source && backup !== source.name && entryIn(source, backup, item)?.snapshot?.bytes) || 0,
    );
    const writers = item.isReadOnly || item.coverage.action === "system" ? [] : item.workloads;
    results.push({
      name: item.title,
      id: item.id,
      path: item.path,
      isConsistent: typeof data === "object" && !item.isReadOnly ? isConsistent(data.snapshot) : undefined,
      claim,
      time,
      replayed,
      savedBytes: bytes,
      restoredBytes,
      earlierBytes: Math.max(0, ...earlier),
      problem,
      writers: writers.flatMap(({ spec }) => spec.containers.map((one) => one.name)),
    });
  }

  const [replayedTo] = results.flatMap(({ replayed }) => replayed?.time ?? []);
  if (replayedTo !== undefined)
    warnings.push(...(await findReleasesInLog(context.client, request.namespace, prepared.objects, replayedTo)));

  const password = routes.hosts.length === 0 || request.isPublic ? undefined : nameSuffix(context.random, 24);
  const ownRoutes = routes.ingresses.flatMap((ingress) => {
    const object = ingressInFork(
      { ...ingress, metadata: { ...ingress.metadata, namespace: name } },
      { ...record, hosts: [], domains: Object.fromEntries(routes.hosts.map((host) => [host, host])) },
    );
    return object === undefined ? [] : [{ plural: "ingresses", object }];
  });
  const movedNodes = Object.fromEntries(
    items.flatMap((item) => (item.node && item.node !== nodeOf(item) ? [[item.node, nodeOf(item)]] : [])),
  );
  const all = [...(password === undefined ? [] : [passwordSecret(name, password)]), ...objects, ...ownRoutes];
  // Nobody looks at the restarts in a drill or a rehearsal, whose verdict allows for them.
  const inOrder = (some: readonly RestorableObject[]) =>
    request.purpose === "fork" ? inStartOrder(context, some) : some;
  for await (const { plural, object } of databasesFirst(context, name, all, inOrder, (text) => warnings.push(text)))
    await createObject(context, { plural, object: withNodeNames(object, () => movedNodes) });
  if (request.purpose === "fork") await saveSourceVariables(context, name, prepared.objects);
  const urls = routes.hosts.map((host) => urlOfHost(host, record.tls ?? "internal"));
  for (const host of routes.hosts)
    if (record.tls === undefined && addressInHost(host) !== undefined)
      notes.push(`${host} has a certificate from Wherry's own CA, so browsers ask about it`);
  const created: CreatedFork = {
    name,
    backup: source?.name,
    usesLiveObjects: !source?.archive,
    urls,
    password,
    volumes: results,
    warnings: [...warnings, ...notes],
  };
  return { created, mounts };
}

async function createObject({ client, signal }: ForkContext, each: RestorableObject): Promise<void> {
  signal.throwIfAborted();
  const { namespace, name = "" } = anyObject(each.object).metadata ?? {};
  try {
    const isNew = (await createIfMissing(client, each)) !== undefined;
    if (isNew || each.plural !== "serviceaccounts") return;
    const { imagePullSecrets } = each.object;
    await client.patch(serviceAccountKind, { namespace, name }, "application/merge-patch+json", { imagePullSecrets });
  } catch (cause) {
    throw new ForkObstacle(`${each.plural}/${name} cannot be created in the fork: ${describeError(cause)}`, { cause });
  }
}
