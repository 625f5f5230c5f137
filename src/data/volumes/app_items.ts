/** Finds the items of the inventory that belong to one app. */
import type { Item } from "../../cluster/inventory/item.ts";
import type { Workload } from "../../cluster/inventory/workloads.ts";

export interface AppObjects {
  /** Undefined for a set of manifests. */
  readonly project?: string | undefined;
  readonly objects: readonly { readonly kind: string; readonly name: string }[];
}

export function runs({ project, objects }: AppObjects, workload: Workload): boolean {
  if (project !== undefined) return workload.composeService?.project === project;
  return objects.some(({ kind, name }) =>
    kind === "StatefulSet"
      ? workload.name.replace(/-\d+$/, "") === `pod/${name}`
      : workload.name === `${kind.toLowerCase()}/${name}`,
  );
}

export const belongsTo = (app: AppObjects, { claim, workloads }: Item): boolean =>
  workloads.some((one) => runs(app, one)) ||
  app.objects.some(({ kind, name }) => kind === "PersistentVolumeClaim" && name === claim?.metadata.name);
