import { releaseBackupsPath } from "../../wherry_api/storage/release_backup_api.ts";
import type { CallerRoute } from "../api/caller_routes.ts";
import type { ReleaseBackupOptions, ReleaseBackupService } from "./release_backup_service.ts";

/** The route's code is loaded on the first request. */
export function releaseBackupRoute(options: ReleaseBackupOptions): CallerRoute {
  let service: Promise<ReleaseBackupService> | undefined;
  return {
    path: releaseBackupsPath,
    handle: async (request, caller) => {
      service ??= import("./release_backup_service.ts").then(
        ({ ReleaseBackupService }) => new ReleaseBackupService(options),
      );
      return (await service).serve(request, caller);
    },
  };
}
