import { useLiveObjects } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { type AttachedResource, attachedResourcesOf } from "../../model/attached_resources.ts";
import type { ManagedObject } from "../../model/changes.ts";
import { pathOf } from "../../model/paths.ts";

export interface AttachedResourceStatus extends AttachedResource {
  /** Set for a ConfigMap or a Secret that exists. */
  readonly metadata: ManagedObject["metadata"] | undefined;
  readonly isMissing: boolean;
}

/** The app's volumes and configuration. Requests only the metadata of ConfigMaps and Secrets. */
export function useAttachedResources(app: App): AttachedResourceStatus[] {
  const resources = attachedResourcesOf(app);
  const pathIfUsed = (plural: string) =>
    resources.some((one) => one.plural === plural) ? pathOf("v1", plural, app.namespace) : undefined;
  const lists = {
    configmaps: useLiveObjects<Pick<ManagedObject, "metadata">>(pathIfUsed("configmaps"), "metadata"),
    secrets: useLiveObjects<Pick<ManagedObject, "metadata">>(pathIfUsed("secrets"), "metadata"),
  };
  return resources.map((one) => {
    const list = one.plural === "configmaps" || one.plural === "secrets" ? lists[one.plural] : undefined;
    const metadata = list?.items.find((item) => item.metadata.name === one.name)?.metadata;
    return { ...one, metadata, isMissing: list?.loaded === true && metadata === undefined };
  });
}
