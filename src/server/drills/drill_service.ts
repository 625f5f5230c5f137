/** Runs restore drills: on request with the caller's rights, and on the leader by the schedule. */

import { z } from "zod";
import type { Authorizer } from "../../api/authorization.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import { unattendedTimeoutMs } from "../../apps/judge/trial/driver.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { anyObject, readObject } from "../../client/rest/object.ts";
import { workloadOfPod } from "../../cluster/inventory/workloads.ts";
import { nextScheduledTime } from "../../control/workloads/cron_job/schedule_times.ts";
import { isInFuture } from "../../data/backup/future.ts";
import type { BackupSchedule } from "../../data/backup/schedule.ts";
import { runCheckCommand } from "../../data/forks/drills/check_command.ts";
import type { DrillContext } from "../../data/forks/drills/context.ts";
import { drill, listDrillTargets } from "../../data/forks/drills/drill.ts";
import type { DrillTarget } from "../../data/forks/drills/targets.ts";
import { findOriginal, objectsOfApp, readLiveNamespace } from "../../data/forks/original.ts";
import { findScheduleInUse } from "../../data/volumes/backup/schedule_objects.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { parseSchedule } from "../../kinds/batch/cron_schedule.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { KubeletLookup } from "../../wherry_api/node/kubelet_request_handler.ts";
import { type DrillEvent, drillTitle } from "../../wherry_api/storage/drills.ts";
import { forkOf, isFork } from "../../wherry_api/storage/fork.ts";
import { egressProblem } from "../../wherry_api/storage/fork_egress.ts";
import type { Caller } from "../api/caller_routes.ts";
import { Destinations } from "../console/data/destinations.ts";
import { forkContext } from "../forks/context.ts";
import { eventStream, requireAdministrator } from "../forks/event_stream.ts";

export interface DrillOptions {
  readonly env: Env;
  readonly authorizer: Authorizer;
  readonly kubelets: KubeletLookup;
  readonly stopSignal: AbortSignal;
}

const DrillRequest = z.strictObject({
  name: z
    .string()
    .regex(/^(\w+\/)?\w[\w.-]*$/, "must be the name of an app or a namespace")
    .optional(),
  namespace: z
    .string()
    .regex(/^[a-z0-9-]{1,63}$/, "must be the name of a namespace")
    .optional(),
  timeoutMs: z.number().min(1000).max(86_400_000).optional(),
  allowEgress: z.array(z.string()).optional(),
  isDetached: z.boolean().optional(),
});

const ObjectName = z.string().regex(/^[a-z0-9][a-z0-9.-]{0,252}$/);
const DataCheckRequest = z.strictObject({ fork: ObjectName, pod: ObjectName, timeoutMs: z.number().positive() });

const retryMs = 10 * 60_000;

export class DrillService {
  readonly #options: DrillOptions;
  readonly #destinations: Destinations;
  #isRunningScheduled = false;
  /** No drill of that version of the schedule is due before then, so the cluster need not be read. */
  #idle = { version: "", untilMs: 0 };

  constructor(options: DrillOptions) {
    this.#options = options;
    this.#destinations = new Destinations(options.env);
  }

  async serve(request: Request, { identity, api }: Caller): Promise<Response> {
    const { env, authorizer, stopSignal } = this.#options;
    requireAdministrator(authorizer, identity, "run drills");
    if (request.method !== "POST") throw new StatusError(405, "MethodNotAllowed", "use POST to run a drill");
    const { name, namespace, timeoutMs, allowEgress, isDetached } = await readJson(request, DrillRequest);
    const problem = egressProblem(allowEgress);
    if (problem !== undefined) throw new StatusError(400, "BadRequest", `allowEgress: ${problem}`);
    const targets = await chooseTargets(this.#context(api, stopSignal), name, namespace);
    const run = async (send: (event: DrillEvent) => void, signal: AbortSignal) => {
      const print = (text: string) => send({ type: "line", text });
      const context = { ...this.#context(api, signal), print, allowEgress, ...(timeoutMs && { timeoutMs }) };
      try {
        for (const target of targets) send({ type: "result", drill: await this.#drill(context, target) });
        send({ type: "end" });
      } catch (error) {
        if (!signal.aborted) send({ type: "end", error: `the drill was interrupted: ${describeError(error)}` });
      }
    };
    if (!isDetached) return eventStream(request, env.clock, stopSignal, run);
    void run(() => undefined, stopSignal);
    return Response.json({}, { status: 202 });
  }

  async serveCheck(request: Request, { identity, api }: Caller): Promise<Response> {
    const { env, authorizer, stopSignal } = this.#options;
    requireAdministrator(authorizer, identity, "run check commands");
    if (request.method !== "POST") throw new StatusError(405, "MethodNotAllowed", "use POST to run a check command");
    const { fork, pod, timeoutMs } = await readJson(request, DataCheckRequest);
    return eventStream<DrillEvent>(request, env.clock, stopSignal, async (send, signal) => {
      const print = (text: string) => send({ type: "line", text });
      try {
        if (forkOf(await readObject(api, namespaceKind, undefined, fork))?.purpose !== "rehearsal")
          throw new Error(`${fork} is not the fork of a rehearsal`);
        const copy = workloadOfPod(await readObject(api, podKind, fork, pod));
        const failure = await runCheckCommand({ ...this.#context(api, signal), print, timeoutMs }, copy, copy);
        send({ type: "end", failure });
      } catch (error) {
        send({ type: "end", error: `its check command could not run: ${describeError(error)}` });
      }
    });
  }

  /** Drills one app at most, so that a changed schedule and a waiting user get their turn before the next. */
  async runIfDue(api: RestClient, schedule: BackupSchedule, signal: AbortSignal) {
    const { clock, log } = this.#options.env;
    const { drill: cron = "", configuredAt, drillSetAt = configuredAt } = schedule;
    const version = `${drillSetAt} ${cron}`;
    const parsed = parseSchedule(cron);
    const isIdle = this.#idle.version === version && clock.now() < this.#idle.untilMs;
    if (this.#isRunningScheduled || isIdle || typeof parsed === "string") return;
    const nextAfter = (ms: number) =>
      nextScheduledTime(
        parsed.times,
        Math.max(ms, isInFuture(Date.parse(drillSetAt), clock.now()) ? 0 : Date.parse(drillSetAt)),
        parsed.timeZone ?? clock.timeZone ?? "UTC",
      ) ?? Number.POSITIVE_INFINITY;
    this.#isRunningScheduled = true;
    try {
      const context = this.#context(api, signal);
      const targets = await listDrillTargets(context);
      const misdated = targets.find(({ sinceMs }) => isInFuture(sinceMs, clock.now()));
      // A drill replaces a time that was stored while the clock was ahead.
      if (misdated !== undefined) return void (await this.#drill(context, misdated));
      const [first] = targets;
      const dueMs = nextAfter(first?.sinceMs ?? clock.now());
      if (first !== undefined && dueMs <= clock.now()) await this.#drill(context, first);
      else this.#idle = { version, untilMs: dueMs };
    } catch (error) {
      if (signal.aborted) return;
      log.warn("a scheduled restore drill was interrupted; retrying", { area: "drills", error: describeError(error) });
      this.#idle = { version, untilMs: clock.now() + retryMs };
    } finally {
      this.#isRunningScheduled = false;
    }
  }

  async #drill(context: DrillContext, target: DrillTarget) {
    const done = await drill(context, target);
    const fields = { area: "drills", app: drillTitle(done), result: done.result, reason: done.reason };
    this.#options.env.log[done.result === "failed" ? "error" : "info"]("a restore drill has ended", fields);
    return done;
  }

  #context(api: RestClient, signal: AbortSignal): DrillContext {
    const { env, kubelets } = this.#options;
    return {
      ...forkContext(api, env, signal, this.#destinations),
      kubelets,
      timeoutMs: unattendedTimeoutMs,
      print: () => undefined,
    };
  }
}

async function chooseTargets(context: DrillContext, name?: string, within?: string): Promise<DrillTarget[]> {
  const { api, client } = context;
  const refusal = (message: string) => new StatusError(409, "Conflict", message);
  if ((await findScheduleInUse(client)) === undefined)
    throw refusal(
      "a drill restores a scheduled backup, and there is no schedule. Set one: wherry backup schedule @daily --to DIRECTORY",
    );
  const original =
    name === undefined
      ? undefined
      : await findOriginal(api, name, within).catch((error: unknown) => Promise.reject(refusal(describeError(error))));
  const targets = await listDrillTargets(context, original?.namespace ?? within);
  if (original === undefined) {
    if (targets.length > 0) return targets;
    throw refusal("no deployed app and no app with data is running. To drill another one, name it or its namespace");
  }
  const { objects } = await readLiveNamespace(client, original.namespace);
  if (objectsOfApp(objects, original.app).length === 0)
    throw new StatusError(404, "NotFound", `there is no app or namespace named ${name}: see wherry status`);
  if (isFork(anyObject(objects[0]?.object)) || original.namespace.startsWith("kube-"))
    throw refusal(`${name} is a fork or belongs to the cluster, so it cannot be drilled`);
  // A namespace stands for its apps, so that its results replace those of the schedule.
  return original.app === undefined && targets.length > 0 ? targets : [original];
}
