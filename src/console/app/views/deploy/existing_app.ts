import { linkTo } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { projectsOf } from "../../model/projects.ts";
import { findSavedApp } from "./deploy_api.ts";

/** Returns the link to the app with this name, if one is known. A form for new apps must not replace it. */
export async function findAppLink(apps: readonly App[], namespace: string, name: string): Promise<string | undefined> {
  if (projectsOf(apps).some(({ key }) => key === `${namespace}/${name}`)) return linkTo("project", namespace, name);
  return (await findSavedApp({ name, namespace })).request && linkTo("deploy", "file", namespace, name);
}
