/**
 * The write requests of the settings forms. Each runs with the user's permissions, and names the user as its field
 * manager.
 */
import { retryOnConflict } from "../../../../client/retry_on_conflict.ts";
import { ApiFailure, applyChange, fetchJson } from "../../api.ts";
import { changeRequestOf, type Resource, resourceOf } from "../../model/actions.ts";
import type { App } from "../../model/apps.ts";
import { pathOf } from "../../model/paths.ts";
import type { Patch, Workload } from "../../model/settings/workload.ts";
import { strings } from "./strings.ts";

export function workloadPath({ typeName, namespace, name }: App): string {
  const { groupVersion, plural } = resourceOf(typeName);
  return pathOf(groupVersion, plural, namespace, name);
}

export const mergePatch = (path: string, body: unknown) =>
  applyChange({ method: "PATCH", path, contentType: "application/merge-patch+json", body });

export async function readWorkload(app: App): Promise<Workload> {
  const workload = await fetchJson<Workload>(workloadPath(app));
  if (workload.metadata?.uid !== app.uid) throw new Error(strings.appWasRecreated(app.name));
  return workload;
}

/**
 * Reads the workload and applies the patch that `patchOf` builds from it, with a resourceVersion precondition. Retries
 * on a conflict, which a controller's status update can cause too.
 */
export function updateWorkload(app: App, patchOf: (latest: Workload) => Patch): Promise<void> {
  return retryOnConflict(async () => {
    const latest = await readWorkload(app);
    const { metadata, spec } = patchOf(latest);
    const { resourceVersion } = latest.metadata ?? {};
    await mergePatch(workloadPath(app), { metadata: { ...metadata, resourceVersion }, spec });
  });
}

export interface NewObject {
  readonly resource: Resource;
  readonly body: { readonly metadata: { readonly name: string } };
}

/**
 * Creates the objects, then calls `afterCreate`. If the server rejects any of these requests, the objects created so
 * far are deleted.
 */
export async function createAll(namespace: string, objects: readonly NewObject[], afterCreate?: () => Promise<void>) {
  const created: NewObject[] = [];
  try {
    for (const object of objects) {
      const path = pathOf(object.resource.groupVersion, object.resource.plural, namespace);
      await applyChange({ method: "POST", path, contentType: "application/json", body: object.body });
      created.push(object);
    }
    await afterCreate?.();
  } catch (error) {
    // Keep the objects after a lost response (status 0) or a server error. The last request may have succeeded anyway,
    // so the objects may be in use.
    const mayHaveSucceeded = error instanceof ApiFailure && (error.status === 0 || error.status >= 500);
    for (const { resource, body } of mayHaveSucceeded ? [] : created)
      await applyChange(changeRequestOf({ verb: "delete" }, resource, { namespace, name: body.metadata.name })).catch(
        () => undefined,
      );
    throw error;
  }
}

export const randomSuffix = () => crypto.randomUUID().slice(0, 8);
