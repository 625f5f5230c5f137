/**
 * Bundles the pages that need no large library into one lazily loaded chunk. One file compresses much better than many
 * small files, and later navigation needs no further download.
 */
export { drillFindings } from "../../../health/diagnosis/storage/drill_findings.ts";
export { walFindings } from "../../../health/diagnosis/storage/wal_findings.ts";
export { AlertsPage } from "./alerts.tsx";
export { AppPage } from "./app/app_page.tsx";
export { Browse } from "./browse.tsx";
export { ServersPage } from "./cluster/servers_page.tsx";
export { DataPage } from "./data/data_page.tsx";
export { DeletedApps } from "./deleted_apps.tsx";
export { DeployPage } from "./deploy/deploy_page.tsx";
export { ForkBanner } from "./forks/fork_banner.tsx";
export { ForkPage } from "./forks/fork_page.tsx";
export { ProjectPage } from "./project/project_page.tsx";
export { RollbackPage } from "./releases/rollback_page.tsx";
export { Sources } from "./sources/sources.tsx";
