/** The actions of `wherry files --restore`. See "Restoring" in data/files/DESIGN.md. */
import { z } from "zod";
import { jsonResponse } from "../../api/http/respond.ts";
import { describeIssues, type JsonBodyOptions, readJson } from "../../api/http/wherry/json_body.ts";
import { withLock } from "../../apps/apply/workloads/lock.ts";
import type { ApplyEvent } from "../../apps/deploy/protocol/protocol.ts";
import { withEventLoopYield } from "../../apps/deploy/route/event_loop.ts";
import { defaultTrialTimeoutMs } from "../../apps/judge/rollback/follow_trial.ts";
import { observeBeforeRestart } from "../../apps/judge/trial/restart.ts";
import type { DeployContext } from "../../apps/model/api/context.ts";
import { readRecord } from "../../apps/model/record/store.ts";
import type { AppScope } from "../../data/files/operations.ts";
import { describeStep } from "../../data/files/restore/plan.ts";
import { planRestore, type RestoreContext, restoreFiles } from "../../data/files/restore/restore.ts";
import { withinTime } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { appCommand } from "../../health/diagnosis/command_text.ts";
import { badRequest } from "../../kinds/meta/status_error.ts";
import { PlanRequest, type RestorePlan, RestoreRequest } from "../../wherry_api/storage/restore_files_api.ts";
import { eventStream } from "../forks/event_stream.ts";
import type { FilesRouteOptions } from "./access.ts";
import { askNodes, freshList } from "./ask_nodes.ts";

export const bodyOptions: JsonBodyOptions = {
  maxBytes: 16 << 20,
  createError: (issues) => badRequest(`the request is invalid: ${describeIssues(issues)}`),
};

function contextOf(options: FilesRouteOptions, scope: AppScope, signal: AbortSignal): RestoreContext {
  const { client, nodeRpc, env } = options;
  // The running containers do not matter here.
  const listFiles = () => askNodes(options, { ...freshList, maxAgeMs: 3_600_000, waitMs: 0, apps: [scope] }, signal);
  return { client, nodeRpc, clock: env.clock, scope, signal, listFiles, countGarbage: env.collectTransferGarbage };
}

export async function servePlan(options: FilesRouteOptions, scope: AppScope, request: Request): Promise<Response> {
  const body = await readJson(request, z.object(PlanRequest.shape), bodyOptions);
  const plan = planRestore(contextOf(options, scope, request.signal), body).then(({ steps, ...rest }) => ({
    paths: steps.map(describeStep),
    ...rest,
  }));
  return planResponse(options, request, plan);
}

/** Well below a request's time limit. */
const quickPlanMs = 20_000;

/** A slow plan follows the response's head, because that ends the time limit. JSON allows the empty lines before it. */
export async function planResponse(
  { env, stopSignal }: { readonly env: Pick<FilesRouteOptions["env"], "clock">; readonly stopSignal: AbortSignal },
  request: Request,
  plan: Promise<RestorePlan>,
): Promise<Response> {
  const quick = await withinTime(env.clock, quickPlanMs, plan);
  if (quick !== undefined) return jsonResponse(200, quick);
  const failedPlan = (error: unknown): RestorePlan => ({
    paths: [],
    hasData: true,
    omissions: [{ text: `nothing was changed: ${describeError(error)}`, isFailure: true }],
  });
  return eventStream<RestorePlan>(request, env.clock, stopSignal, (send) => plan.catch(failedPlan).then(send));
}

export async function serveRestore(options: FilesRouteOptions, scope: AppScope, request: Request, user: string) {
  const { env, stopSignal } = options;
  const body = await readJson(request, z.object(RestoreRequest.shape), bodyOptions);
  const app = { type: "compose", namespace: scope.namespace, name: scope.app } as const;
  return eventStream<ApplyEvent>(request, env.clock, stopSignal, async (send, clientSignal) => {
    let isOk = true;
    const report = (event: ApplyEvent) => {
      isOk &&= event.type !== "error";
      send(event);
    };
    const api = withEventLoopYield(options.serverApi(), env.clock, stopSignal);
    // Only the copying ends with the client, so that the app is still started.
    const context: DeployContext = { api, clock: env.clock, report, signal: stopSignal };
    const restore = async (locked: DeployContext) => {
      const record = await readRecord(api, app);
      const judge =
        record && (await observeBeforeRestart(context, record, defaultTrialTimeoutMs).catch(() => undefined));
      const signal = AbortSignal.any([clientSignal, locked.signal ?? stopSignal]);
      const run = () => restoreFiles(contextOf(options, scope, signal), locked, body);
      return (await (locked.runUninterrupted?.(run) ?? run())) ? judge : undefined;
    };
    try {
      const outcome = await (await withLock(context, app, restore, { takesOver: false }))?.();
      if (outcome?.hasFailed) throw new Error(`${outcome.text}. See: ${appCommand("why", app)}`);
      if (outcome) report({ type: "progress", text: outcome.text });
    } catch (error) {
      report({ type: "error", code: "RestoreFailed", text: describeError(error) });
    }
    env.log.info("a restore of saved files has ended", { area: "files", user, ...scope, isOk });
    send({ type: "done", isOk });
  });
}
