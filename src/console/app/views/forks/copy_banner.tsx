import type { NetworkPolicy } from "../../../../kinds/networking/network_policy.ts";
import { quarantineLabel } from "../../../../wherry_api/storage/quarantine.ts";
import { fetchApi } from "../../api.ts";
import { Failure } from "../../components.tsx";
import { usePolled } from "../../hooks.ts";
import { pathOf, withQuery } from "../../model/paths.ts";
import { confirmAction, useAction } from "../../ui/index.ts";
import { strings } from "./strings.ts";

const { copy: text } = strings;

interface CopyBannerProps {
  readonly namespace: string;
  readonly origin: string;
  readonly mayEnd: boolean;
}

/** Stays at the top of every page that shows a restored copy. */
export function CopyBanner({ namespace, origin, mayEnd }: CopyBannerProps) {
  const selector = new URLSearchParams({ labelSelector: `${quarantineLabel}=copy` });
  const path = withQuery(pathOf("networking.k8s.io/v1", "networkpolicies", namespace), String(selector));
  const { value, refresh } = usePolled<{ readonly items: readonly NetworkPolicy[] }>(path, 30_000);
  const { run, isBusy, failure } = useAction();
  const isInQuarantine = Boolean(value?.items.length);
  const end = async () => {
    if (await confirmAction({ title: text.endTitle(namespace), text: text.endText(origin), confirmLabel: text.end }))
      await fetchApi(path, { method: "DELETE" }).finally(refresh);
  };
  return (
    <>
      <div class="notice tone-fork" role="status">
        <div>
          <b>{(isInQuarantine ? text.banner : text.released)(origin)}</b> {isInQuarantine && text.quarantine}
        </div>
        {isInQuarantine && mayEnd && (
          <button type="button" disabled={isBusy} onClick={() => run(end)}>
            {text.end}
          </button>
        )}
      </div>
      <Failure failure={failure} />
    </>
  );
}
