/** Runs one restore drill, and records its result. */

import { waitUntilUnlocked, withLock } from "../../../apps/apply/workloads/lock.ts";
import { objectName } from "../../../apps/compose/project/names.ts";
import { listRecords } from "../../../apps/model/record/store.ts";
import type { Baseline } from "../../../apps/model/releases/release.ts";
import { readDomainChecks } from "../../../client/rest/checks.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { type Workload, workloadsOf } from "../../../cluster/inventory/workloads.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { nameSuffix } from "../../../env/random.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { fieldOf } from "../../../lib/record.ts";
import {
  checkCommandAnnotation,
  type Drill,
  drillsAnnotation,
  drillsOf,
  drillTitle,
} from "../../../wherry_api/storage/drills.ts";
import type { CreatedFork } from "../../../wherry_api/storage/fork_api.ts";
import { egressAdvice } from "../../../wherry_api/storage/fork_egress.ts";
import { parseBackupName } from "../../backup/names.ts";
import type { BackedUpObject } from "../../backup/objects.ts";
import { readInventoryInput } from "../../volumes/groups/read_inventory.ts";
import { inventoryInputOf } from "../../volumes/restore/saved_inventory.ts";
import { ForkObstacle, NoRoomForFork, NotInBackup } from "../context.ts";
import { createFork, removeFork } from "../create.ts";
import { keepForkAlive, leaseMs } from "../lease.ts";
import { objectsOfApp, readLiveNamespace } from "../original.ts";
import { chooseEarlierBackup, requireDestination } from "../source.ts";
import { itemsOf } from "../volumes.ts";
import { runCheckCommand } from "./check_command.ts";
import type { DrillContext } from "./context.ts";
import { findMissingParts, type MissingPart } from "./read_back.ts";
import { findLostData } from "./saved_data.ts";
import { type Outcome, waitForVerdict } from "./start.ts";
import { type DrillTarget, drillTargets, withDrill } from "./targets.ts";

const lockId = { namespace: "kube-system", name: "restore-drill" };
const maxReasonLength = 500;

export async function listDrillTargets({ api, client }: Pick<DrillContext, "api" | "client">, namespace?: string) {
  const targets = drillTargets(await readInventoryInput(client, namespace), await listRecords(api, namespace));
  return targets.filter((target) => target.namespace === (namespace ?? target.namespace));
}

/** Waits for any other drill first. Throws if it is interrupted, and then records nothing. */
export async function drill(context: DrillContext, target: DrillTarget): Promise<Drill> {
  const { api, clock, signal, print } = context;
  const lockContext = { api, clock, signal, report: () => undefined };
  const waiting = clock.schedule(2000, () => print("waiting for another drill to end"));
  await waitUntilUnlocked(lockContext, lockId).finally(() => waiting.cancel());
  const work = async (locked: { readonly signal?: AbortSignal | undefined }) => {
    const startMs = clock.monotonicMs();
    const name = `drill-${objectName(target.app ?? target.namespace).slice(0, 40)}-${nameSuffix(context.random)}`;
    const { reason, ...outcome } = await forkAndJudge({ ...context, signal: locked.signal ?? signal }, target, name);
    const result: Drill = {
      namespace: target.namespace,
      app: target.app,
      at: rfc3339(clock.now()),
      ...outcome,
      durationMs: Math.round(clock.monotonicMs() - startMs),
      reason: reason?.slice(0, maxReasonLength),
    };
    await record(context, result);
    return result;
  };
  return withLock(lockContext, lockId, work, { takesOver: false });
}

async function forkAndJudge(context: DrillContext, { namespace, app }: DrillTarget, name: string) {
  const { client, print } = context;
  const work = childAbortController(context.signal);
  const guarded = { ...context, signal: work.signal };
  let fork: CreatedFork | undefined;
  try {
    print(`restoring ${drillTitle({ namespace, app })} as the fork ${name}`);
    const live = await readLiveNamespace(client, namespace);
    const objects = objectsOfApp(live.objects, app);
    // The name resolves nowhere, and nobody learns the password. It lets the proxy ask the app for an answer.
    const host = `${name}.invalid`;
    const schedule = await requireDestination(guarded);
    const { allowEgress = schedule.drillEgress } = context;
    const backup = await chooseEarlierBackup(guarded, schedule, "newest-backup", namespace);
    const missing = await findMissingParts(guarded, { namespace, app }, backup, live);
    const paths = await routedPaths(context, namespace, objects, backup);
    fork = await createFork(
      guarded,
      {
        namespace,
        app,
        name,
        purpose: "drill",
        data: { backup },
        ttlMs: leaseMs,
        allowEgress,
        ...(paths.length > 0 && { hosts: [host], tls: "internal" as const }),
      },
      (event) => event.type === "line" && print(event.text),
    );
    keepForkAlive(context, { name }, work.signal).catch((error: unknown) => work.abort(error));
    for (const warning of fork.warnings) print(`note: ${warning}`);
    const lost = await findLostData(guarded, fork, itemsOf(objects, live.volumes));
    const originals = workloadsOf(inventoryInputOf(objects));
    const domains = Object.fromEntries(paths.map(({ path, answer }) => [host + path, answer]));
    const outcome: Outcome =
      lost.length > 0
        ? { result: "failed", reason: lost.join("; ") }
        : await judge(guarded, name, originals, domains, missing);
    return { ...outcome, backup: fork.backup, usesLiveObjects: fork.usesLiveObjects || undefined };
  } catch (error) {
    work.signal.throwIfAborted();
    return { ...outcomeOfError(error, fork !== undefined), backup: fork?.backup };
  } finally {
    work.abort();
    if (fork !== undefined) await removeFork(context, { name });
  }
}

/** Returns the checked paths of the domains that are old enough to be in the backup, and whether they answer now. */
async function routedPaths(
  { api }: DrillContext,
  namespace: string,
  objects: readonly BackedUpObject[],
  backup: string,
) {
  const backupTime = parseBackupName(backup)?.created ?? "";
  const routes = objects
    .filter(
      ({ plural, object }) =>
        plural === "ingresses" && `${fieldOf(object, "metadata", "creationTimestamp")}` < backupTime,
    )
    .map(({ object }) => fieldOf(object, "metadata", "name"));
  const checks = (await readDomainChecks(api, namespace)).filter(({ route }) => routes.includes(route.name));
  return [...Map.groupBy(checks, ({ path }) => path)].flatMap(([path, all]) =>
    all.some(({ result }) => result === "notServed" || result === "notChecked")
      ? []
      : ({ path, answer: all.every(({ result }) => result === "answered") ? "other" : "down" } as const),
  );
}

async function judge(
  context: DrillContext,
  fork: string,
  originals: readonly Workload[],
  domains: Baseline["domains"],
  missing: readonly MissingPart[],
): Promise<Outcome> {
  context.print("waiting until it has served for a minute");
  const { notStarted = [], ...outcome } = await waitForVerdict(context, fork, domains);
  if (outcome.result === "skipped") return outcome;
  const lacking = [...missing, ...originals.filter(({ name }) => notStarted.includes(name)).flatMap(hostDevicesOf)];
  const lacksMount = (name: string) => lacking.some(({ workloads }) => workloads?.includes(name));
  if (outcome.result === "failed" && !(notStarted.length > 0 && notStarted.every(lacksMount))) {
    context.print(`note: a drill is isolated. If the app needs another host to start, add ${egressAdvice}`);
    return { result: "failed", reason: [outcome.reason, ...lacking.map(({ text }) => text)].join("; ") };
  }
  const copies = workloadsOf(await readInventoryInput(context.client, fork));
  for (const [name, [original]] of Map.groupBy(originals, (one) => one.name)) {
    const copy = copies.find((one) => one.name === name);
    if (original?.annotations[checkCommandAnnotation] === undefined || copy === undefined || notStarted.includes(name))
      continue;
    context.print(`running the check command of ${original.composeService?.service ?? name}`);
    const reason = await runCheckCommand(context, original, copy);
    if (reason !== undefined) return { result: "failed", reason };
  }
  if (lacking.length === 0) return outcome;
  return { result: "not-proven", reason: [...lacking.map(({ text }) => text), outcome.reason ?? []].flat().join("; ") };
}

/** No flag gives a fork these, so a service that needs one could otherwise never clear its failure. */
const hostDevicesOf = ({ name, spec: { volumes = [] } }: Workload): MissingPart[] =>
  volumes.flatMap(({ hostPath: { path = "" } = {} }) =>
    /\.sock$|^\/dev\//.test(path) ? { text: `a drill cannot use ${path} of the host`, workloads: [name] } : [],
  );

/** An error counts against the backup only if it came from reading it. */
function outcomeOfError(error: unknown, isRestored: boolean): Outcome {
  const reason = describeError(error);
  const isOfCluster = error instanceof StatusError || error instanceof ForkObstacle || error instanceof NoRoomForFork;
  if (isRestored || isOfCluster || error instanceof NotInBackup) return { result: "skipped", reason };
  return { result: "failed", reason };
}

async function record(context: DrillContext, result: Drill): Promise<void> {
  const { client } = context;
  const ref = { name: result.namespace };
  const current = await listDrillTargets(context, result.namespace);
  await retryOnConflict(async () => {
    const namespace = await client.get(namespaceKind, ref);
    const annotations = {
      [drillsAnnotation]: JSON.stringify(withDrill(drillsOf(namespace), result, current)),
    };
    const metadata = { resourceVersion: namespace.metadata.resourceVersion, annotations };
    await client.patch(namespaceKind, ref, "application/merge-patch+json", { metadata });
  });
}
