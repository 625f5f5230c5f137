/** Runs on the leader: sends the nodes their assignments, records what they report, and asks for bases. */
import { projectRecordName, releasesKey } from "../../../apps/model/record/keys.ts";
import { appliedReleases, isOnTrial, parseReleases } from "../../../apps/model/releases/release.ts";
import { Informer } from "../../../client/informer.ts";
import { type InventoryInput, takeInventory } from "../../../cluster/inventory/inventory.ts";
import { sleep, sleepUntilNextTick } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { type Deployment, deploymentKind } from "../../../kinds/apps/deployment.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { hasContinuousBackupMark, pauseOf } from "../../../wherry_api/deploy/databases.ts";
import { isInRestartQueue } from "../../../wherry_api/node/memory_short.ts";
import { type WalStatus, walStatusAnnotation } from "../../../wherry_api/storage/continuous_backup.ts";
import { isFork } from "../../../wherry_api/storage/fork.ts";
import { composeProjectLabel, composeServiceLabel } from "../../../wherry_api/storage/image_volumes.ts";
import { isMarkedAsCopy } from "../../../wherry_api/storage/namespace_copy.ts";
import { isSameDestination, reachOf } from "../../backup/schedule.ts";
import { findBuiltInSchedule, findBuiltInState, findScheduleToReplace } from "../backup/schedule_objects.ts";
import type { VolumeCluster } from "../cluster.ts";
import { readInventoryInput } from "../groups/read_inventory.ts";
import { listDestinationRecords } from "../repository/destination_record.ts";
import { findPassword } from "../repository/password.ts";
import { DatabaseState, type FinishedBackup } from "./database_state.ts";
import { containerOf, databaseIdOf, imageOf, mountsOf, runningPodOf } from "./databases.ts";
import { type ShippingState, type SyncRequest, walSyncOperation } from "./operations.ts";
import { readStateObject, writeStates } from "./state_object.ts";

export interface WalControllerOptions extends VolumeCluster {
  readonly log: Log;
  readonly random: Random;
  readonly storeClusterId: () => string;
}

/** The shorter interval applies to a new container, and for a while to a series that waits for its first base. */
const syncMs = 15_000;
const hurriedSyncMs = 5000;
const hurryMs = 5 * 60_000;
/** Lets a Deployment's changes share one sync. */
const settleMs = 500;
/** A backup freezes the app, so it waits for a trial, but not for one that is stuck. */
const maxTrialWaitMs = 10 * 60_000;

const namespaceOf = (database: string) => database.slice(0, database.indexOf("/"));
const labelOf = ({ spec }: Observed<Deployment>, label: string) => spec.template.metadata?.labels?.[label] ?? "";

export class WalController {
  readonly #options: WalControllerOptions;
  #states = new Map<string, DatabaseState>();
  /** The ConfigMap's text. Undefined until it has been read. */
  #storedText: string | undefined;
  /** The nodes that may have assignments. */
  readonly #nodes = new Set<string>();
  readonly #finishedBackups: FinishedBackup[] = [];
  /** The databases' versions when the last sync found nothing to ship. */
  #idleAt: string | undefined;
  /** True until a restored cluster adopts the destination. Its periods are those of its archive, and out of date. */
  #isPaused = false;
  /** Why the built-in backups take no log. */
  #builtInObstacle: string | undefined;

  constructor(options: WalControllerOptions) {
    this.#options = options;
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options;
    const deployments = new Informer(deploymentKind, {
      ...this.#options,
      select: { labelSelector: composeProjectLabel },
    });
    let waiting: AbortController;
    // A database that stops or starts may come back on other data, so its period must not stay open for an interval.
    deployments.on({ update: (one) => void (hasContinuousBackupMark(one) && waiting.abort()) });
    let watching: Promise<void> | undefined;
    while (!signal.aborted) {
      waiting = childAbortController(signal);
      await this.#sync(signal).catch((error: unknown) => {
        if (!signal.aborted) log.warn("cannot manage continuous backups; retrying", { error: describeError(error) });
      });
      if (this.#states.size > 0) watching ??= deployments.run(signal);
      const isNew = ({ stored, isStarting }: DatabaseState) =>
        isStarting || clock.now() - Date.parse(stored.withoutBaseSince ?? "") < hurryMs;
      await sleepUntilNextTick(clock, [...this.#states.values()].some(isNew) ? hurriedSyncMs : syncMs, waiting.signal);
      if (waiting.signal.aborted) await sleep(clock, settleMs, signal);
      waiting.abort();
    }
    await watching;
  }

  /** The namespaces that want an extra backup now. */
  namespacesToBackUp(): string[] {
    const nowMs = this.#options.clock.now();
    const states = this.#finishedBackups.length === 0 ? [...this.#states] : [];
    return states.filter(([, one]) => one.wantsExtraBackup(nowMs)).map(([database]) => namespaceOf(database));
  }

  /** Call it before the archive is written, and call the result when the backup has ended. */
  beginBackup(extraFor?: readonly string[]): (backup: Omit<FinishedBackup, "before">) => void {
    const saved = [...this.#states].filter(([database]) => extraFor?.includes(namespaceOf(database)) ?? true);
    const before = new Map(saved.map(([database, { current }]) => [database, current]));
    return (backup) => void this.#finishedBackups.push({ ...backup, before });
  }

  async #sync(signal: AbortSignal): Promise<void> {
    const { client, clock, storeClusterId } = this.#options;
    this.#storedText ??= await this.#load();
    const { items } = await client.listAll(deploymentKind, { labelSelector: composeProjectLabel });
    const databases = items.filter((one) => hasContinuousBackupMark(one) || this.#states.has(databaseIdOf(one)));
    const target = databases.length === 0 ? undefined : await this.#findTarget();
    const object = databases.length === 0 ? undefined : await readStateObject(client);
    const versions = [object?.version, ...databases.map(({ metadata }) => metadata.resourceVersion)].join();
    const isUnchanged = versions === this.#idleAt || (versions === "" && this.#storedText === "{}");
    if (target === undefined && isUnchanged && this.#finishedBackups.length + this.#nodes.size === 0) return;

    const input = await readInventoryInput(client);
    const inventory = takeInventory(input);
    const copies = (input.namespaces ?? []).filter((one) => isFork(one) || isMarkedAsCopy(one));
    const isCopy = (one: Observed<Deployment>) =>
      copies.some(({ metadata }) => metadata.name === one.metadata.namespace);
    // Only the server that has the built-in backups can write to them.
    const isOutOfReach = (one: Observed<Deployment>) =>
      target?.builtIn !== undefined &&
      (runningPodOf(one, input)?.spec.nodeName ?? target.builtIn.node) !== target.builtIn.node;
    const isShipped = (one: Observed<Deployment>) =>
      target !== undefined && hasContinuousBackupMark(one) && !isCopy(one) && !isOutOfReach(one);
    const requests = new Map<string, SyncRequest>();
    for (const deployment of databases) {
      const database = databaseIdOf(deployment);
      const pod = runningPodOf(deployment, input);
      if (pod?.spec.nodeName === undefined) continue;
      const request = requests.get(pod.spec.nodeName) ?? { assignments: [], removals: [] };
      requests.set(pod.spec.nodeName, request);
      const container = { podUid: pod.metadata.uid, container: containerOf(pod)?.name ?? "" };
      if (!isShipped(deployment)) request.removals.push(container);
      else if (target?.repository !== undefined) {
        const { repository, settings } = target;
        const { series, isEnded = false } = this.#states.get(database)?.stored ?? {};
        const mounts = mountsOf(pod, inventory, settings, `${storeClusterId()} ${repository.to}`);
        request.assignments.push({
          ...container,
          ...imageOf(deployment, pod),
          database,
          repository,
          series,
          isEnded,
          mounts,
          ...(target.builtIn && { needsSmallSegments: true }),
        });
      }
    }
    const reports = await this.#syncNodes(requests, signal);

    const states = new Map<string, DatabaseState>();
    const statuses: WalStatus[] = [];
    const finished = [...this.#finishedBackups];
    for (const deployment of databases.filter((one) => !isCopy(one))) {
      const database = databaseIdOf(deployment);
      const { namespace = "" } = deployment.metadata;
      const app = labelOf(deployment, composeProjectLabel);
      const service = labelOf(deployment, composeServiceLabel);
      const state = this.#states.get(database) ?? new DatabaseState();
      const pod = runningPodOf(deployment, input);
      const isRunning = pod !== undefined;
      const isQueued = pod !== undefined && isInRestartQueue(pod, clock.now());
      const isOfApp = (one: Observed<Deployment>) =>
        one.metadata.namespace === namespace && labelOf(one, composeProjectLabel) === app;
      const { release, isOnTrial } = await this.#readRelease(namespace, app);
      const observation = {
        ...(reports.get(database) ?? {
          problem: isRunning ? "the destination has no volume data yet" : "it is not running",
        }),
        release,
        restoreDamage: object?.damageOf(database),
        droppedAt: object?.droppedAt(database),
        damagedSegments: object?.damagedSegments,
        isExpected: isShipped(deployment) && deployment.spec.replicas !== 0 && !isQueued,
        needsRepository: isRunning && target?.repository === undefined,
        isPaused: isOnTrial || items.some((one) => isOfApp(one) && pauseOf(one) !== undefined),
      };
      const nowMs = clock.now();
      for (const backup of finished) state.recordBackup(database, backup, nowMs);
      state.observe(observation, nowMs);
      // A database without the setting keeps its periods until they expire.
      if (!hasContinuousBackupMark(deployment) && state.stored.periods.length === 0) continue;
      states.set(database, state);
      let waitsFor = state.waitsFor();
      if (!isShipped(deployment) && hasContinuousBackupMark(deployment)) {
        waitsFor = this.#isPaused ? 'you run "wherry backup adopt"' : this.#destinationText();
      }
      const isBuiltIn = target?.builtIn !== undefined || this.#builtInObstacle !== undefined;
      const builtInState = state.stored.builtInPeriods && (await findBuiltInState(client));
      const earlier = state.builtInPeriods(reachOf(builtInState)[namespace]);
      statuses.push({
        namespace,
        app,
        service,
        periods: this.#isPaused ? [] : [...earlier, ...state.periods(nowMs)],
        waitsFor,
        // Nobody has chosen the built-in backups, so they raise no finding.
        problem: isBuiltIn ? undefined : state.problem(nowMs),
      });
    }
    this.#states = states;
    this.#finishedBackups.splice(0, finished.length);
    signal.throwIfAborted();
    await this.#publish(statuses, input);
    this.#idleAt = target === undefined ? versions : undefined;
  }

  /** Completes "New writes are not protected until ...". */
  #destinationText(): string {
    const text = '"wherry backup schedule" saves its volume';
    return this.#builtInObstacle === undefined ? text : `${text}, because ${this.#builtInObstacle}`;
  }

  /** Undefined if no log may be stored. `repository` is undefined until a backup has created it. */
  async #findTarget() {
    const { client } = this.#options;
    const schedule = (await findScheduleToReplace(client)) ?? (await findBuiltInSchedule(client));
    this.#isPaused = false;
    const { builtIn } = schedule ?? {};
    // Built-in backups that have all given way keep only their state.
    const { obstacle, logObstacle } = (schedule === undefined ? await findBuiltInState(client) : builtIn) ?? {};
    this.#builtInObstacle = obstacle ?? logObstacle;
    if (!schedule?.volumes || this.#builtInObstacle !== undefined) return undefined;
    const records = await listDestinationRecords(client);
    const record = records.find(({ to }) => isSameDestination(to, schedule.to));
    // Until a backup has checked it, another name may lead to the original's destination.
    this.#isPaused = record?.isPaused ?? records.some(({ isPaused }) => isPaused);
    if (this.#isPaused) return undefined;
    const password = record?.repository === undefined ? undefined : await findPassword(client, schedule.to);
    const to = schedule.to.replace(/(?<=.)\/+$/, "");
    const repository = password ? { to, s3: schedule.s3, password } : undefined;
    return { settings: schedule.volumes, repository, builtIn };
  }

  async #syncNodes(requests: ReadonlyMap<string, SyncRequest>, signal: AbortSignal) {
    const reports = new Map<string, ShippingState>();
    const syncNode = async (node: string) => {
      const request = requests.get(node) ?? { assignments: [], removals: [] };
      if (request.assignments.length > 0) this.#nodes.add(node);
      try {
        const states = await this.#options.nodeRpc.call(node, walSyncOperation, request, { signal, timeoutMs: 10_000 });
        for (const state of states) reports.set(state.database, state);
        if (states.length === 0) this.#nodes.delete(node);
      } catch (error) {
        const problem = `node ${node} does not report on it: ${describeError(error)}`;
        for (const { database } of request.assignments) reports.set(database, { database, problem });
        // A node that was removed must not delay every sync.
        if (!requests.has(node)) this.#nodes.delete(node);
      }
    };
    await Promise.all([...new Set([...this.#nodes, ...requests.keys()])].map(syncNode));
    return reports;
  }

  async #readRelease(namespace: string, app: string) {
    const { client, clock } = this.#options;
    const record = await client.get(configMapKind, { namespace, name: projectRecordName(app) }).catch(ignoreNotFound);
    const newest = appliedReleases(parseReleases(record?.data?.[releasesKey])).find(
      (one) => one.outcome !== "unfinished",
    );
    const isRecent = clock.now() - Date.parse(newest?.at ?? "") < maxTrialWaitMs;
    return { release: newest && `${newest.number} ${newest.at}`, isOnTrial: !!newest && isRecent && isOnTrial(newest) };
  }

  async #load(): Promise<string> {
    const { text, states } = await readStateObject(this.#options.client);
    this.#states = new Map(Object.entries(states).map(([database, one]) => [database, new DatabaseState(one)]));
    return text;
  }

  async #publish(statuses: readonly WalStatus[], { namespaces = [] }: InventoryInput): Promise<void> {
    const { client } = this.#options;
    for (const { name, annotations } of namespaces.map(({ metadata }) => metadata)) {
      const own = statuses.filter(({ namespace }) => namespace === name);
      const text = own.length === 0 ? undefined : JSON.stringify(own);
      if (text === annotations?.[walStatusAnnotation]) continue;
      const metadata = { annotations: { [walStatusAnnotation]: text ?? null } };
      await client.patch(namespaceKind, { name }, "application/merge-patch+json", { metadata }).catch(ignoreNotFound);
    }
    const text = JSON.stringify(
      Object.fromEntries([...this.#states].map(([database, { stored }]) => [database, stored])),
    );
    if (text === this.#storedText) return;
    await writeStates(client, text);
    this.#storedText = text;
  }
}
