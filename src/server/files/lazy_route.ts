/** Connects the route for the files outside volumes to a server. Its code is loaded on first use. */
import { filesPath } from "../../wherry_api/storage/app_files_api.ts";
import type { CallerRoute } from "../api/caller_routes.ts";
import type { FilesRouteOptions } from "./access.ts";

export const filesRoute = (options: FilesRouteOptions): CallerRoute => ({
  path: `${filesPath}/:action`,
  handle: async (request, caller) => (await import("./route.ts")).serveFiles(options, request, caller),
});
