import type { z } from "zod";
import { badRequest, StatusError } from "../../../kinds/meta/status_error.ts";
import { ArchiveChunk, chunkBytes, UpgradeRequest } from "../../../upgrade/status.ts";
import { authorize } from "../../authorization.ts";
import type { Identity } from "../../core.ts";
import { readBody } from "../codec/body.ts";
import type { HttpOptions } from "../options.ts";
import { jsonResponse, pathNotFound } from "../respond.ts";

/** An upgrade runs code as root on every host, so no narrower role than cluster-admin can start one. */
export async function serveUpgrade(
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
  if (request.method === "PUT") return jsonResponse(200, await upgrades.upload(await readJson(request, ArchiveChunk)));
  return jsonResponse(201, await upgrades.start(await readJson(request, UpgradeRequest), identity.name));
}

async function readJson<T>(request: Request, schema: z.ZodType<T>): Promise<T> {
  const text = new TextDecoder().decode(await readBody(request, 2 * chunkBytes));
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw badRequest("The request body is not valid JSON", cause);
  }
  const parsed = schema.safeParse(value);
  if (parsed.success) return parsed.data;
  const problems = parsed.error.issues.map(({ path, message }) => `${path.join(".") || "body"}: ${message}`);
  throw badRequest(`The request body is invalid: ${problems.join("; ")}`);
}
