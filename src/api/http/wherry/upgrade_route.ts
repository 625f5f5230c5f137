import { ArchiveChunk, chunkBytes, UpgradeRequest } from "../../../cluster/upgrade/status.ts";
import { badRequest, StatusError } from "../../../kinds/meta/status_error.ts";
import { authorize } from "../../authorization.ts";
import type { Identity } from "../../core.ts";
import type { HttpOptions } from "../options.ts";
import { jsonResponse, pathNotFound } from "../respond.ts";
import { describeIssues, type JsonBodyOptions, readJson } from "./json_body.ts";

const bodyOptions: JsonBodyOptions = {
  maxBytes: 2 * chunkBytes,
  createError: (issues) => badRequest(`The request body is invalid: ${describeIssues(issues)}`),
};

/**
 * Serves the routes for upgrading Wherry: GET shows the status, PUT uploads a release archive, and POST starts an
 * upgrade. PUT and POST require cluster-admin, because an upgrade runs code as root on every host.
 */
export async function serveReleaseUpgrade(
  { upgrades, authorizer }: HttpOptions,
  identity: Identity,
  request: Request,
): Promise<Response> {
  if (upgrades === undefined) return pathNotFound();
  if (request.method === "GET") {
    authorize(authorizer, { identity, verb: "get", group: "wherry", resource: "upgrades" });
    return jsonResponse(200, await upgrades.overview());
  }
  if (!authorizer.decide({ identity, verb: "*", group: "*", resource: "*" }).allowed) {
    const message = `only cluster administrators can upgrade Wherry; "${identity.name}" does not have cluster-admin`;
    throw new StatusError(403, "Forbidden", message, {});
  }
  if (request.method === "PUT")
    return jsonResponse(200, await upgrades.upload(await readJson(request, ArchiveChunk, bodyOptions)));
  return jsonResponse(201, await upgrades.start(await readJson(request, UpgradeRequest, bodyOptions), identity.name));
}
