/**
 * The pages that need no large library. They are loaded together, because one file compresses much better than many
 * small ones, and because later navigation then needs no request for code.
 */
export { AppPage } from "./app/app_page.tsx";
export { Browse } from "./browse.tsx";
export { ServersPage } from "./cluster/servers_page.tsx";
export { DataPage } from "./data/data_page.tsx";
export { DeployPage } from "./deploy/deploy_page.tsx";
export { ProjectPage } from "./project/project_page.tsx";
export { Sources } from "./sources/sources.tsx";
