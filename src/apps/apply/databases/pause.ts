/** Keeps an app from writing while its database is upgraded or replaced, and ends that. See DESIGN.md. */

import { resourcePath } from "../../../client/rest/api_connection.ts";
import { readDomainChecks, readPortChecks } from "../../../client/rest/checks.ts";
import { type AnyObject, anyObject, readAnyList } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { describeError } from "../../../env/log.ts";
import { isReady } from "../../../health/diagnosis/pod_view.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { databaseRequest, Settled } from "../../../wherry_api/deploy/database_api.ts";
import { type Pause, pauseAnnotation, pauseOf } from "../../../wherry_api/deploy/databases.ts";
import { describeLive } from "../../../wherry_api/deploy/service_description.ts";
import { closedAnnotation } from "../../../wherry_api/networking/closed_service.ts";
import { observeRemoval } from "../../check/observe/observe.ts";
import { objectName } from "../../compose/project/names.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import { deleteObject } from "../../model/api/objects.ts";
import { withRetries } from "../../model/api/retries.ts";
import { servicePortsOf } from "../../model/objects/fields.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { refOf, type Target } from "../../model/objects/manifest.ts";
import { startPatch } from "../../model/objects/stopped.ts";
import { referencesObject, selects } from "../../model/objects/usage.ts";
import {
  containersOf,
  isActive,
  isKind,
  isServiceOf,
  isTopLevelWorkload,
  projectOf,
} from "../../model/objects/workloads.ts";
import { readinessOf } from "../../model/readiness/judge.ts";
import { type LiveWorkload, readWorkloads } from "../../model/readiness/workloads.ts";
import { isDatabase } from "../../model/record/database_container.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound, writeRecord } from "../../model/record/store.ts";
import { kindAndName } from "../../model/releases/scope.ts";
import { withAnnotation } from "../../model/settings/failover_mark.ts";
import { hasExited } from "../../plan/facts/exited.ts";
import type { ClusterSnapshot } from "../../plan/facts/plan.ts";
import { goesToTrash } from "../../plan/removal.ts";
import { deleteAndWait } from "../workloads/deletion.ts";
import { awaitOutcome } from "../workloads/outcome.ts";
import { patchWorkload } from "../workloads/run_steps.ts";
import { stopWriters } from "../workloads/stop_writers.ts";

type AppId = Pick<DeploymentId, "namespace" | "name">;
type Without<T, Key extends string> = T extends unknown ? Omit<T, Key> : never;
export type PauseRequest = Without<Pause, "state" | "stops">;
type Edit = (deployment: AnyObject) => AnyObject | Promise<AnyObject>;

export interface PausedApp {
  /** Changes the database's Deployment in one write. Throws if another command has begun to end the pause. */
  update(state: "preparing" | "committed", edit?: Edit): Promise<void>;
}

const startTimeoutMs = 60_000;

const observeApp = ({ api }: DeployContext, { namespace, name }: AppId) =>
  observeRemoval(api, { namespace, project: name });
const titleOf = (one: Target) => kindAndName(refOf(one));
const isOfApp = (id: AppId, one: LiveObject) => projectOf(one) === objectName(id.name);

/**
 * Stops the app apart from its databases, runs `work`, and starts the app again, also if `work` fails. The caller must
 * hold the deploy lock. Reports an error if a MariaDB lacks objects afterwards.
 */
export async function withPause<T>(
  context: DeployContext,
  id: AppId,
  service: string,
  request: PauseRequest,
  work: (paused: PausedApp) => Promise<T>,
): Promise<T> {
  await endPauses(context, id);
  const observed = await observeApp(context, id);
  const own = observed.objects.filter((one) => isOfApp(id, one));
  const database = own.find(
    (one) => isKind(one, "Deployment") && containersOf(one.object).some(({ name }) => name === service),
  );
  if (database === undefined) throw new DeployError({ because: `${id.name} does not run ${service}` });
  const stopped = own.filter((one) => one !== database && mustStop(observed, one));
  const stops = [...(request.type === "upgrade" && isActive(database) ? [database] : []), ...stopped].map(titleOf);
  const write = (expected: Pause["state"] | undefined, state: Pause["state"], edit?: Edit) =>
    writePause(context, database, expected && { id: request.id, state: expected }, { ...request, stops, state }, edit);
  const run = async () => {
    await write(undefined, "preparing");
    const pauseAndWork = async () => {
      await stopApp(context, observed, own, database, stopped);
      return work({ update: (state, edit) => write("preparing", state, edit) });
    };
    const result = await pauseAndWork().catch(async (error: unknown) => {
      // If the lock or the connection is lost, the next holder of the lock ends the pause.
      await endPause(context, id, database.name).catch(async (cause: unknown) => {
        const text = `${id.name} is still stopped: ${describeError(cause)}. The server keeps trying to start it`;
        if (!context.signal?.aborted) await context.report({ type: "note", code: "StillStopped", text });
      });
      throw error;
    });
    await withRetries(context, () => endPause(context, id, database.name));
    return result;
  };
  return context.runUninterrupted?.(run) ?? run();
}

/** A service that has exited is left alone, because it would run again when it is started. */
function mustStop(observed: ClusterSnapshot, one: LiveObject): boolean {
  if (isKind(one, "CronJob")) return isActive(one);
  const isService = isTopLevelWorkload(one) && isServiceOf(projectOf(one), one);
  return isService && isActive(one) && !isDatabase(one.object, observed.objects) && !hasExited(observed, one.object);
}

/** Closes the app's Services once its scheduled commands have ended, and then stops its services. */
async function stopApp(
  context: DeployContext,
  { objects }: ClusterSnapshot,
  own: readonly LiveObject[],
  database: LiveObject,
  stopped: readonly LiveObject[],
): Promise<void> {
  const beforeServices = async () => {
    for (const service of objects.filter((one) => isKind(one, "Service")))
      if (own.some(({ object }) => selects(service.object, object)))
        await annotate(context, service, closedAnnotation, database.name);
    await reportStop(context, stopped);
  };
  await stopWriters(context, stopped, {
    awaitedSchedules: own.filter((one) => isKind(one, "CronJob")),
    beforeServices,
  });
}

async function reportStop(context: DeployContext, workloads: readonly LiveObject[]): Promise<void> {
  const names = workloads.filter((one) => !isKind(one, "CronJob")).map(({ name }) => name);
  if (names.length > 0) await context.report({ type: "progress", text: `stopping ${names.join(", ")}` });
}

/** Resolves when the workloads' pods are gone. */
export const stopAll = (context: DeployContext, workloads: readonly LiveObject[]): Promise<void> =>
  stopWriters(context, workloads, { beforeServices: () => reportStop(context, workloads) });

const annotate = (context: DeployContext, target: Target, key: string, value: string | null) =>
  patchWorkload(context, target, { metadata: { annotations: { [key]: value } } });

/** A compare-and-swap, which a stalled caller cannot win against the command that undoes its pause. */
function writePause(
  { api }: DeployContext,
  { kind, namespace, name }: Target,
  expected: Pick<Pause, "id" | "state"> | undefined,
  next: Pause,
  edit: Edit = (live) => live,
): Promise<void> {
  const path = resourcePath(kind, namespace, name);
  return retryOnConflict(async () => {
    const live = anyObject(await api.json({ method: "GET", path }));
    const current = pauseOf(live);
    if (current?.id !== expected?.id || current?.state !== expected?.state)
      throw new Error(`another command has started or stopped ${name} in the meantime. Try again`);
    const object = withAnnotation(await edit(live), pauseAnnotation, JSON.stringify(next));
    const metadata = { ...object.metadata, resourceVersion: live.metadata?.resourceVersion };
    await api.json({ method: "PUT", path, body: { ...object, metadata } });
  }, 20);
}

/** Ends the pauses that other commands have left. Every holder of the deploy lock calls it before it plans. */
export async function endPauses(context: DeployContext, id: AppId, settleMs = 0): Promise<void> {
  const labelSelector = `${composeProjectLabel}=${objectName(id.name)}`;
  const list = await readAnyList(context.api, deploymentKind, id.namespace, { labelSelector }).catch(
    ignoreForbiddenOrNotFound,
  );
  // What the other command has left undone is no fault of this one.
  const report: DeployContext["report"] = (event) =>
    context.report(event.type === "error" ? { ...event, type: "note" } : event);
  for (const deployment of list?.items ?? []) {
    const pause = pauseOf(deployment);
    const name = deployment.metadata?.name ?? "";
    if (pause === undefined) continue;
    const text = `${pause.state === "committed" ? "completing" : "ending"} the interrupted ${pause.type} of ${name}`;
    await context.report({ type: "progress", text });
    await endPause({ ...context, report }, id, name, settleMs);
  }
}

/** Can be repeated after any step. Editors can write a pause, so its names are looked up only in its namespace. */
async function endPause(context: DeployContext, id: AppId, workload: string, settleMs = startTimeoutMs): Promise<void> {
  const observed = await observeApp(context, id);
  const find = (kind: string, name: string | undefined) =>
    observed.objects.find((one) => isKind(one, kind) && one.name === name);
  const database = find("Deployment", workload);
  const pause = pauseOf(database?.object);
  if (database === undefined || pause === undefined) return;
  if (pause.state === "preparing") {
    await writePause(context, database, pause, { ...pause, state: "undoing" });
    // Until that write, the other command could still stop and create things.
    return endPause(context, id, workload, settleMs);
  }
  if (pause.type === "import") await settle(context, id, database, pause, settleMs);
  else {
    const job = find("Job", pause.job);
    const [oldClaim, newClaim] = [pause.oldClaim, pause.newClaim].map((name) =>
      find(persistentVolumeClaimKind.kind, name),
    );
    // A restored pause can name a claim that has long been in use. That one has lost its mark.
    const isMarked = newClaim?.object.metadata?.annotations?.[pauseAnnotation] === pause.id;
    if (pause.state === "undoing") {
      if (job !== undefined) await deleteAndWait(context, job);
      if (newClaim && isMarked) await deleteObject(context.api, newClaim);
    } else {
      if (newClaim && isMarked) await annotate(context, newClaim, pauseAnnotation, null);
      // Once the app is taken down, only the record says which claim has its data.
      const isRecorded = observed.record !== undefined && (await writeRecord(context.api, observed.record));
      if (oldClaim !== undefined) await retire(context, observed, oldClaim, isRecorded);
    }
  }
  // Services that start before their database crash, and visitors who come before the services get errors.
  const stopped = observed.objects.filter((one) => pause.stops.includes(titleOf(one)));
  const start = (one: LiveObject) => patchWorkload(context, one, startPatch(one.object));
  if (stopped.includes(database)) await start(database);
  await waitUntilListening(context, id, [database], settleMs);
  const others = stopped.filter((one) => one !== database);
  for (const one of others) await start(one);
  const servers = others.filter((one) => hasServicePort(observed.objects, one));
  await waitUntilListening(context, id, servers, settleMs);
  for (const one of observed.objects.filter((other) => other.kind === serviceKind))
    if (one.object.metadata?.annotations?.[closedAnnotation] === workload)
      await annotate(context, one, closedAnnotation, null);
  await annotate(context, database, pauseAnnotation, null);
}

export const hasServicePort = (objects: readonly LiveObject[], workload: LiveObject): boolean =>
  objects.some(
    (one) => isKind(one, "Service") && servicePortsOf(one.object).length > 0 && selects(one.object, workload.object),
  );

/** Gives up silently, because a pause must end even if the app is broken. */
async function waitUntilListening(context: DeployContext, id: AppId, services: LiveObject[], timeoutMs: number) {
  const { api, clock } = context;
  const check = async () => {
    const workloads = await readWorkloads(api, services.map(refOf), clock.now());
    const checks = await readPortChecks(api, id.namespace, { isFresh: true });
    const listens = (pod: Observed<Pod>) => {
      const own = checks.filter((one) => one.pod === pod.metadata.name);
      return isReady(pod) && (own.length === 0 || own.some(({ result }) => result === "open"));
    };
    const isUp = (one: LiveWorkload) =>
      readinessOf(one, clock.now()).stage === "idle" || one.currentPods?.some(listens);
    if (!workloads.every(isUp)) return "pending";
    // A web server listens before its backend does.
    const domains = await readDomainChecks(api, id.namespace, { isFresh: true });
    const isWaiting = domains.some(
      ({ status, service }) => status === 502 && services.some(({ name }) => name === service?.name),
    );
    return isWaiting ? "pending" : "ok";
  };
  await awaitOutcome(context, check, clock.monotonicMs() + Math.min(timeoutMs, startTimeoutMs));
}

async function retire(context: DeployContext, { objects }: ClusterSnapshot, claim: LiveObject, isRecorded: boolean) {
  const isUsed = objects.some((one) => isTopLevelWorkload(one) && referencesObject(one.object, claim.object));
  const isDeleted = isRecorded && !isUsed && goesToTrash(claim.object);
  if (isDeleted) await deleteObject(context.api, claim);
  const text = isDeleted
    ? `the data of the previous version, in the volume ${claim.name}, goes to the trash`
    : `the data of the previous version stays in the volume ${claim.name}. When you no longer need it, run: wherry delete pvc ${claim.name} -n ${claim.namespace}`;
  await context.report({ type: "note", code: "OldDataKept", text });
}

/** Creates the views and triggers that MariaDB's swap drops. The app starts even if that fails. */
async function settle(
  context: DeployContext,
  { namespace, name: app }: AppId,
  { object }: LiveObject,
  { id, database }: Extract<Pause, { type: "import" }>,
  timeoutMs: number,
): Promise<void> {
  const service = containersOf(object).find((one) => describeLive(object, one).engine === "mariadb")?.name;
  if (service === undefined) return;
  const request = databaseRequest("settle", { namespace, app, service, database }, { id });
  // A database that is starting is refused with a status that `withRetries` takes for permanent.
  const ask = () =>
    context.api.json(request).catch((cause: unknown) => Promise.reject(new Error(describeError(cause))));
  const problem = await withRetries(context, async () => Settled.parse(await ask()), timeoutMs).then(
    ({ missing, savedIn }) =>
      missing.length > 0 &&
      `${service} lacks ${missing.join(", ")} after the import. Their definitions are in ${savedIn}`,
    (error: unknown) =>
      `${service} may lack its views, triggers and routines after the import: ${describeError(error)}`,
  );
  context.signal?.throwIfAborted();
  if (problem) await context.report({ type: "error", code: "ImportFailed", text: problem });
}
