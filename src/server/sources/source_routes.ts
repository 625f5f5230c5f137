/**
 * The HTTP routes for Git sources, the repositories that Wherry polls and deploys from. The logic is in
 * sources/source_service.ts.
 */

import type { z } from "zod";
import { jsonResponse, methodNotAllowed } from "../../api/http/respond.ts";
import { describeIssues, type JsonBodyOptions, readJson } from "../../api/http/wherry/json_body.ts";
import { withHiddenQuotes } from "../../api/rbac/hidden_messages.ts";
import { hidesValuesFrom } from "../../api/rbac/hidden_values.ts";
import { hazardText } from "../../apps/model/objects/hazard.ts";
import { NeedsApproval } from "../../apps/sources/commit/commit_check.ts";
import { logPage } from "../../apps/sources/definition/build_log.ts";
import type { SourceContext } from "../../apps/sources/definition/context.ts";
import {
  Approval,
  NewSource,
  SourcePatch,
  SyncRequest,
  sourceInspectionPath,
} from "../../apps/sources/definition/source.ts";
import { type StoredSource, toApiSource } from "../../apps/sources/definition/stored_source.ts";
import { SourceError } from "../../apps/sources/git/source_error.ts";
import { withHistory } from "../../apps/sources/history.ts";
import type { Poller } from "../../apps/sources/poller.ts";
import { withPreviewLogin } from "../../apps/sources/previews/preview_login.ts";
import { withPreviewStates } from "../../apps/sources/previews/preview_settings.ts";
import {
  readSourceInForce,
  readSourceRouteDrift,
  withUndeployedSettings,
} from "../../apps/sources/settings_in_force.ts";
import { SourceService } from "../../apps/sources/source_service.ts";
import { sessionKeyHeader } from "../../console/app/model/session_key.ts";
import type { Env } from "../../env/env.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";
import { childAbortController } from "../../lib/abort.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Caller } from "../api/caller_routes.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import { readPollTimesOperation, readSourceBuildLogOperation } from "../rpc/server_operations.ts";
import { withHiddenSettings } from "./hidden_settings.ts";

type PollTimes = z.infer<typeof readPollTimesOperation.result>;

export interface SourceRouteOptions extends Pick<Env, "clock"> {
  readonly context: SourceContext;
  readonly api: Pick<ApiServer, "core">;
  readonly rpc: Pick<Rpc, "callServers">;
  /** Returns this server's poller. Only the leader has a poller. */
  localPoller(): Pick<Poller, "lastPollTimes" | "buildLog"> | undefined;
}

export const bodyOptions: JsonBodyOptions = {
  maxBytes: 512 * 1024,
  createError: (issues) => new SourceError("Invalid", describeIssues(issues.slice(0, 10))),
};
/**
 * The timeout for checking a repository. It is shorter than the API's 60-second deadline, so that the client gets a
 * specific error instead of a generic timeout.
 */
const checkTimeoutMs = 55_000;

export async function serveSources(options: SourceRouteOptions, request: Request, caller: Caller): Promise<Response> {
  const { identity } = caller;
  const { pathname, searchParams } = new URL(request.url);
  const service = new SourceService(options.context, { ...identity, groups: [...identity.groups] });
  const [name = "", action = ""] = pathname.split("/").slice(4);
  const shownOf = (stored: StoredSource, pollTimes: PollTimes) => {
    const source = toApiSource(stored, pollTimes[stored.uid]);
    const isViewer = hidesValuesFrom(options.api.core.authorizer, { identity, namespace: source.namespace });
    if (isViewer) return { ...source, spec: withHiddenSettings(source.spec), status: withHiddenQuotes(source.status) };
    const readSecrets = { verb: "get", group: "", resource: "secrets", namespace: source.namespace };
    const seesSecrets = options.context.isAllowed({ ...identity, groups: [...identity.groups] }, readSecrets);
    return seesSecrets ? withPreviewLogin(options.context.signingKey, stored, source) : source;
  };
  const respond = async (source: StoredSource) => {
    const pollTimes = request.method === "GET" ? await lastPollTimes(options) : {};
    const shown = shownOf(await withHistory(options.context, source), pollTimes);
    return jsonResponse(name === "" ? 201 : 200, await withPreviewStates(options.context, shown));
  };
  try {
    if (pathname.startsWith(sourceInspectionPath)) {
      if (request.method !== "POST") throw methodNotAllowed();
      const body = await readJson(request, NewSource, bodyOptions);
      return jsonResponse(200, await withTimeout(options.clock, request, (signal) => service.inspect(body, signal)));
    }
    if (request.method === "GET" && action === "build-log")
      return jsonResponse(200, await readBuildLogPage(options, await service.getForBuildLog(name), searchParams));
    if (request.method === "GET" && name !== "" && action === "" && searchParams.has("inForce")) {
      const source = await service.get(name);
      const inForce = await readSourceInForce(caller.api, source);
      return jsonResponse(200, { inForce, routeDrift: await readSourceRouteDrift(caller.api, source) });
    }
    if (request.method === "PATCH" && name !== "" && action === "") {
      const { dryRun, ...change } = await readJson(request, SourcePatch, bodyOptions);
      const check = <T>(work: (signal: AbortSignal) => Promise<T>) => withTimeout(options.clock, request, work);
      if (dryRun) {
        const preview = await check((signal) => service.previewChange(name, change, signal));
        return jsonResponse(200, await withUndeployedSettings(caller.api, await service.get(name), preview));
      }
      return await respond(await check((signal) => service.change(name, change, signal)));
    }
    if (name === "" && request.method === "GET") {
      const sources = await service.list();
      const pollTimes = sources.length === 0 ? {} : await lastPollTimes(options);
      const complete = await Promise.all(sources.map((source) => withHistory(options.context, source)));
      return jsonResponse(200, { items: complete.map((source) => shownOf(source, pollTimes)) });
    }
    return await respond(await handleSourceRequest(options, service, request, name, action));
  } catch (error) {
    if (!(error instanceof SourceError)) throw error;
    // A hazard is a risky change that a user must approve before it is deployed.
    const hazards = error instanceof NeedsApproval ? error.hazards : undefined;
    const causes = hazards?.map((hazard) => ({ field: hazard.id, reason: hazard.kind, message: hazardText(hazard) }));
    const message = (request.headers.has(sessionKeyHeader) && error.consoleText) || error.message;
    throw new StatusError(error.reason === "Forbidden" ? 403 : 422, error.reason, message, causes && { causes });
  }
}

async function handleSourceRequest(
  { clock }: SourceRouteOptions,
  service: SourceService,
  request: Request,
  name: string,
  action: string,
): Promise<StoredSource> {
  const { method } = request;
  if (name === "" && method === "POST") {
    const body = await readJson(request, NewSource, bodyOptions);
    return withTimeout(clock, request, (signal) => service.add(body, signal));
  }
  if (name !== "" && action === "") {
    if (method === "GET") return service.get(name);
    if (method === "DELETE") return service.remove(name);
  }
  if (method === "POST" && (action === "sync" || action === "pause" || action === "resume"))
    return service[action](name);
  if (method === "POST" && action === "rebuild") return service.sync(name, { rebuild: true });
  if (method === "POST" && action === "deploy")
    return service.sync(name, await readJson(request, SyncRequest, bodyOptions));
  if (method === "POST" && action === "approve")
    return service.approve(name, await readJson(request, Approval, bodyOptions));
  throw methodNotAllowed();
}

/**
 * Returns when each source was last polled. A follower requests the times from the leader. If no server responds, the
 * result is empty. Clients then fall back to the time of each source's last status change.
 */
async function lastPollTimes({ localPoller, rpc }: SourceRouteOptions): Promise<PollTimes> {
  const localPollTimes = localPoller()?.lastPollTimes();
  if (localPollTimes !== undefined) return localPollTimes;
  for await (const outcome of rpc.callServers(readPollTimesOperation, {}, 1000)) if (outcome.ok) return outcome.result;
  return {};
}

export async function withTimeout<T>(
  clock: Env["clock"],
  request: Request,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const stop = childAbortController(request.signal);
  const timer = clock.schedule(checkTimeoutMs, () => stop.abort());
  try {
    return await work(stop.signal);
  } catch (error) {
    if (!stop.signal.aborted) throw error;
    const message = `the repository could not be checked within ${checkTimeoutMs / 1000} s. Check the network, and try again`;
    throw new SourceError("Unreachable", message);
  } finally {
    timer.cancel();
    stop.abort();
  }
}

/**
 * Returns a page of a source's build log. While the build runs, the log is only in the leader's memory. Afterwards, it
 * is stored with the source.
 */
async function readBuildLogPage(
  { localPoller, rpc }: SourceRouteOptions,
  source: StoredSource,
  query: URLSearchParams,
) {
  const offset = query.get("offset") || "0";
  if (!/^\d{1,15}$/.test(offset)) throw badRequest(`the offset must be a whole number, but it is "${offset}"`);
  const position = { build: query.get("build") ?? "", offset: Number(offset) };
  // A rehearsal adds to the log before the build's end is stored, and a release command during the apply.
  const isApplying = source.status.applying !== undefined && source.pausedBy === undefined;
  const stillRunning = (isApplying || source.status.build?.state === "running") && { isRunning: true };
  const { log } = source.readBuilds();
  if (!stillRunning && !log?.isRunning) return logPage(log, position);
  const poller = localPoller();
  if (poller !== undefined) return { ...poller.buildLog(source.uid, position), ...stillRunning };
  for await (const outcome of rpc.callServers(readSourceBuildLogOperation, { uid: source.uid, ...position }, 3000))
    if (outcome.ok) return { ...outcome.result, ...stillRunning };
  throw new StatusError(503, "ServiceUnavailable", "the leader has the build log, but does not respond. Try again");
}
