/** Connects the route for dumps and imports to a server. Its code is loaded on first use. */
import { databasesPath } from "../../wherry_api/deploy/database_api.ts";
import type { CallerRoute } from "../api/caller_routes.ts";
import type { DatabaseRouteOptions } from "./open_database.ts";

export function databaseRoute(options: DatabaseRouteOptions): CallerRoute {
  let handler: Promise<CallerRoute["handle"]> | undefined;
  return {
    path: `${databasesPath}/:action`,
    handle: async (request, caller) => {
      handler ??= import("./route.ts").then(({ databaseHandler }) => databaseHandler(options));
      return (await handler)(request, caller);
    },
  };
}
