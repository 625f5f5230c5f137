/** The HTTP routes for templates and their Git repositories. */

import { jsonResponse, methodNotAllowed } from "../../api/http/respond.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import type { SourceContext } from "../../apps/sources/definition/context.ts";
import { SourceError } from "../../apps/sources/git/source_error.ts";
import { templatesPath } from "../../apps/templates/protocol.ts";
import {
  addRepository,
  listTemplates,
  NewRepository,
  refreshRepository,
  removeRepository,
  repositoryNamespace,
} from "../../apps/templates/repositories.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Caller } from "../api/caller_routes.ts";
import { bodyOptions, withTimeout } from "./source_routes.ts";

export async function serveTemplates(
  { client, git, clock, isAllowed }: Pick<SourceContext, "client" | "git" | "clock" | "isAllowed">,
  request: Request,
  { identity, api }: Caller,
): Promise<Response> {
  const { pathname, searchParams } = new URL(request.url);
  const { method } = request;
  const user = { ...identity, groups: [...identity.groups] };
  const isAdministrator = ["get", "create", "update", "delete"].every((verb) =>
    isAllowed(user, { verb, group: "", resource: "secrets", namespace: repositoryNamespace }),
  );
  if (pathname.startsWith(templatesPath)) {
    if (method !== "GET") throw methodNotAllowed();
    const { items, repositories } = await listTemplates(client, searchParams.get("name"));
    return jsonResponse(200, { items, ...(isAdministrator && { repositories }) });
  }
  const [name = "", action] = pathname.split("/").slice(4);
  if (method !== (name !== "" && !action ? "DELETE" : "POST")) throw methodNotAllowed();
  if (!isAdministrator) {
    const message = `${user.name} may not change repositories of templates: that needs the right to write Secrets in ${repositoryNamespace}. Ask an administrator`;
    throw new StatusError(403, "Forbidden", message);
  }
  const context = { api, git, clock };
  try {
    if (method === "DELETE") return jsonResponse(200, await removeRepository(context, name));
    if (name !== "")
      return jsonResponse(200, await withTimeout(clock, request, (signal) => refreshRepository(context, name, signal)));
    const body = await readJson(request, NewRepository, bodyOptions);
    return jsonResponse(201, await withTimeout(clock, request, (signal) => addRepository(context, body, signal)));
  } catch (error) {
    throw error instanceof SourceError ? new StatusError(422, error.reason, error.message) : error;
  }
}
