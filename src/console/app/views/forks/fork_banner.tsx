import type { Namespace } from "../../../../kinds/core/namespace.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { humanDuration } from "../../../../lib/duration.ts";
import { type Fork, forkOf } from "../../../../wherry_api/storage/fork.ts";
import { originOfCopy } from "../../../../wherry_api/storage/namespace_copy.ts";
import { fetchApi } from "../../api.ts";
import { Failure } from "../../components.tsx";
import { useNamespaces } from "../../fork_badge.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import { pathOf, withStaleRead } from "../../model/paths.ts";
import { confirmAction, useAction } from "../../ui/index.ts";
import { CopyBanner } from "./copy_banner.tsx";
import { strings } from "./strings.ts";

/** A user who may not list namespaces may still read their own. */
export function useNamespace(name: string): Observed<Namespace> | undefined {
  const { items, failure } = useNamespaces();
  const path = name && failure?.status === 403 ? withStaleRead(pathOf("v1", "namespaces", undefined, name)) : undefined;
  return usePolled<Observed<Namespace>>(path, 30_000).value ?? items.find(({ metadata }) => metadata.name === name);
}

export const expiryText = ({ expiresAt, isComplete }: Fork, nowMs: number) =>
  !isComplete
    ? strings.incomplete
    : expiresAt && strings.expires(humanDuration(Math.max(0, Date.parse(expiresAt) - nowMs)));

/** Asks first. The UID makes sure that only the fork is deleted, and no later namespace of its name. */
export async function deleteFork({ metadata: { name, uid } }: Observed<Namespace>, fork: Fork): Promise<boolean> {
  const text = `${strings.deleteText(fork.origin)} ${fork.preview ? strings.previewReturns : ""}`;
  if (!(await confirmAction({ title: strings.deleteTitle(name), text, confirmLabel: strings.delete }))) return false;
  const body = JSON.stringify({ preconditions: { uid } });
  await fetchApi(pathOf("v1", "namespaces", undefined, name), { method: "DELETE", body });
  return true;
}

/** Stays at the top of every page that shows a fork or a restored copy. */
export function ForkBanner({ namespace, nowMs }: { readonly namespace: string; readonly nowMs: number }) {
  const object = useNamespace(namespace);
  const { run, isBusy, failure } = useAction();
  const fork = forkOf(object);
  // A user who may not even list namespaces cannot delete one, or end a quarantine.
  const mayChange = useNamespaces().failure?.status !== 403;
  const origin = originOfCopy(object);
  if (object === undefined || fork === undefined)
    return origin === undefined ? null : <CopyBanner namespace={namespace} origin={origin} mayEnd={mayChange} />;
  const remove = async () => (await deleteFork(object, fork)) && location.assign(linkTo("apps"));
  const isDeleting = object.metadata.deletionTimestamp !== undefined;
  return (
    <>
      <div class="notice tone-fork" role="status">
        <div>
          <b>{strings.banner[fork.purpose](fork.origin)}</b> {fork.preview?.branch} {expiryText(fork, nowMs)}{" "}
          {fork.preview && fork.app && (
            <a href={linkTo("project", fork.origin, fork.app, "settings")}>{strings.findPassword}</a>
          )}
        </div>
        {mayChange && (
          <button type="button" disabled={isBusy || isDeleting} onClick={() => run(remove)}>
            {isDeleting ? strings.deleting : strings.delete}
          </button>
        )}
      </div>
      <Failure failure={failure} />
    </>
  );
}
