import { badRequest } from "../../../kinds/meta/status_error.ts";
import { parseTimeSeriesQuery } from "../../../kinds/metrics/forecast.ts";
import { authorize } from "../../authorization.ts";
import type { Identity } from "../../core.ts";
import type { HttpOptions } from "../options.ts";
import { jsonAnswer, pathNotFound } from "../respond.ts";

/** Disks and certificates, for who may list nodes; a Secret's certificate for who may list the Secrets there. */
export async function serveOutlook({ diary, authorizer }: HttpOptions, identity: Identity): Promise<Response> {
  if (diary === undefined) return pathNotFound();
  const listing = { identity, verb: "list", group: "" };
  authorize(authorizer, { ...listing, resource: "nodes" });
  const maySee = (namespace: string) => authorizer.decide({ ...listing, resource: "secrets", namespace }).allowed;
  return jsonAnswer(200, await diary.outlook(maySee));
}

/** The last day of a namespace, for who may list its pods. */
export async function serveCourse({ diary, authorizer }: HttpOptions, identity: Identity, url: URL): Promise<Response> {
  if (diary === undefined) return pathNotFound();
  const wish = parseTimeSeriesQuery(url.searchParams);
  if (wish === undefined)
    throw badRequest(
      `Invalid query ${JSON.stringify(url.search)}: the parameters are namespace, minutes (1 to 1440) and steps (1 to 1440)`,
    );
  authorize(authorizer, { identity, verb: "list", group: "", resource: "pods", namespace: wish.namespace });
  return jsonAnswer(200, await diary.course(wish));
}
