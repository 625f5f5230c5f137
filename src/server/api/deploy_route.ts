/**
 * The HTTP handler for deploy/route/service.ts. A run is one long operation, such as an apply or a removal, whose
 * progress events are streamed to the client.
 */

import type { Authorizer } from "../../api/authorization.ts";
import type { Identity } from "../../api/core.ts";
import { readBody } from "../../api/http/codec/body.ts";
import { jsonResponse, methodNotAllowed, pathNotFound, streamResponse } from "../../api/http/respond.ts";
import { withKeptRights } from "../../api/rbac/kept_rights.ts";
import { maxRequestBytes, operationIdParameter } from "../../apps/deploy/protocol/protocol.ts";
import {
  parseAppRequest,
  parseProjectRequest,
  parseReleaseRequest,
  parseRemoveRequest,
  parseRequest,
  parseRollbackRequest,
  parseStartRequest,
  parseTrialRequest,
} from "../../apps/deploy/protocol/request.ts";
import { type Run, RunRegistry } from "../../apps/deploy/route/runs.ts";
import { DeployService, type DeployServiceOptions } from "../../apps/deploy/route/service.ts";
import type { DeploymentId } from "../../apps/model/record/record.ts";
import { findOwningSource } from "../../apps/sources/owning_source.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";

export function deployRoute(options: Omit<DeployServiceOptions, "findSource">, authorizer: Authorizer) {
  const service = new DeployService({ ...options, findSource: findOwningSource });
  const runs = new RunRegistry();
  return async (request: Request, { identity, api }: { readonly identity: Identity; readonly api: RestClient }) => {
    const url = new URL(request.url);
    const action = /([\w-]+)\/?$/.exec(url.pathname)?.[1] ?? "";
    const keepRights = ({ namespace }: DeploymentId) =>
      authorizer.decide({ identity, verb: "update", group: "", resource: "configmaps", namespace }).allowed
        ? withKeptRights(authorizer, options.clock, identity, namespace)
        : undefined;
    const caller = { name: identity.name, api, keepRights };
    // The client may choose an ID for its run, so that it can reconnect to the run later.
    const runId = url.searchParams.get(operationIdParameter) ?? "";
    if (!/^[\w-]{0,64}$/.test(runId))
      throw badRequest(`${operationIdParameter} must be at most 64 letters, digits and hyphens`);
    const respond = (run: Run) => streamResponse(run.stream(), [], "application/x-ndjson");
    const streamRunEvents = (start: () => Run) =>
      respond(runId === "" ? start() : runs.findOrStart(identity.name, runId, start));
    const reattachToRun = () => {
      const run = runs.find(identity.name, runId);
      if (run === undefined)
        throw new StatusError(404, "NotFound", `this server has no run "${runId}" of yours. It may have restarted`);
      return respond(run);
    };
    const handle = new Map<string, (body: Uint8Array) => Response | Promise<Response>>([
      ["inspect", async (body) => jsonResponse(200, await service.inspect(caller, parseRequest(body)))],
      ["saved", async (body) => jsonResponse(200, await service.saved(caller, parseAppRequest(body)))],
      ["preview", async (body) => jsonResponse(200, await service.preview(caller, parseRequest(body)))],
      ["apply", (body) => streamRunEvents(() => service.apply(caller, parseRequest(body)))],
      [
        "preview-removal",
        async (body) => jsonResponse(200, await service.previewRemoval(caller, parseRemoveRequest(body))),
      ],
      ["remove", (body) => streamRunEvents(() => service.remove(caller, parseRemoveRequest(body)))],
      ["stop", (body) => streamRunEvents(() => service.stop(caller, parseProjectRequest(body)))],
      ["start", (body) => streamRunEvents(() => service.start(caller, parseStartRequest(body)))],
      ["release-log", async (body) => jsonResponse(200, await service.releaseLog(caller, parseReleaseRequest(body)))],
      [
        "preview-rollback",
        async (body) => jsonResponse(200, await service.previewRollback(caller, parseRollbackRequest(body))),
      ],
      ["rollback", (body) => streamRunEvents(() => service.rollBack(caller, parseRollbackRequest(body)))],
      ["trial", (body) => streamRunEvents(() => service.trial(caller, parseTrialRequest(body)))],
      ["follow", reattachToRun],
    ]).get(action);
    if (handle === undefined) return pathNotFound();
    if (request.method !== "POST") throw methodNotAllowed();
    return handle(await readBody(request, maxRequestBytes));
  };
}
