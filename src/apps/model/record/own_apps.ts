import * as z from "zod/mini";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { isForbidden, isNotFound } from "../../../kinds/meta/status_error.ts";
import { listAt } from "../../../lib/record.ts";
import { ownAccountPath } from "../../../wherry_api/access/routes.ts";

const OwnApp = z.object({ role: z.string(), app: z.string(), namespace: z.string(), isGone: z.optional(z.boolean()) });

/** The apps to which the caller was invited, even if removed since. Empty for all other users. */
export async function ownApps(api: RestClient): Promise<z.infer<typeof OwnApp>[]> {
  const own = await api.json({ method: "GET", path: ownAccountPath }).catch((error: unknown) => {
    if (!isForbidden(error) && !isNotFound(error)) throw error;
  });
  return listAt(own, "account", "access").flatMap((one) => OwnApp.safeParse(one).data ?? []);
}
