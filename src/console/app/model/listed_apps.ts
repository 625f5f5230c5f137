/** Turns workloads into the apps that the overview and the list show and count. The functions here are pure. */
import { projectOf } from "../../../health/diagnosis/project_of.ts";
import type { App } from "./apps.ts";
import { projectsOf } from "./projects.ts";

export interface ListedApp {
  readonly key: string;
  readonly name: string;
  readonly namespace: string;
  /** True for a workload that belongs to no Compose project, Helm release or part-of label. */
  readonly isPlain: boolean;
  /** The failing ones come first. */
  readonly services: readonly App[];
  /** The parts of its page's URL. */
  readonly route: readonly string[];
}

export const isFailing = ({ services }: Pick<ListedApp, "services">) => services.some(({ health }) => health === "bad");

/** Lists the failing apps first. A plain workload is an app of its own, because a namespace says nothing about it. */
export function listedApps(workloads: readonly App[]): ListedApp[] {
  const isPlain = (workload: App) => projectOf(workload).origin === "namespace";
  const projects = projectsOf(workloads.filter((one) => !isPlain(one))).map(({ name, namespace, apps }) => ({
    name,
    namespace,
    isPlain: false,
    services: apps,
    route: ["project", namespace, name],
  }));
  const plain = workloads.filter(isPlain).map((one) => ({
    name: one.name,
    namespace: one.namespace,
    isPlain: true,
    services: [one],
    route: ["app", one.namespace, one.typeName, one.name],
  }));
  return [...projects, ...plain]
    .map((app) => ({ ...app, key: app.route.join("/") }))
    .sort((a, b) => Number(isFailing(b)) - Number(isFailing(a)) || a.name.localeCompare(b.name));
}
