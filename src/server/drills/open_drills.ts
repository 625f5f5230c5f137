/** Connects restore drills to a server. Their code is loaded on first use. */
import type { BackupSchedule } from "../../data/backup/schedule.ts";
import { dataCheckPath, drillsPath } from "../../wherry_api/storage/drills.ts";
import type { CallerRoute } from "../api/caller_routes.ts";
import type { IdentityClientFactory } from "../api/identity_client.ts";
import { componentIdentity } from "../api/in_process_transport.ts";
import type { DrillOptions, DrillService } from "./drill_service.ts";

export type DrillStarter = (schedule: BackupSchedule, leadership: AbortSignal) => void;

export function openDrills(options: DrillOptions) {
  let service: Promise<DrillService> | undefined;
  const load = () => {
    service ??= import("./drill_service.ts").then(({ DrillService }) => new DrillService(options));
    return service;
  };
  const routes: CallerRoute[] = [
    { path: drillsPath, handle: async (...args) => (await load()).serve(...args) },
    { path: dataCheckPath, handle: async (...args) => (await load()).serveCheck(...args) },
  ];
  const starter = (clientAs: IdentityClientFactory): DrillStarter => {
    const api = clientAs(componentIdentity("system:wherry", "system:masters"));
    return (schedule, leadership) => void load().then((one) => one.runIfDue(api, schedule, leadership));
  };
  return { routes, starter };
}
