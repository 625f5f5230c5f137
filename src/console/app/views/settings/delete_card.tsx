import { Card, Failure } from "../../components.tsx";
import type { App } from "../../model/apps.ts";
import { externalAddressesOf, workloadRef } from "../../model/projects.ts";
import { useAction } from "../../ui/index.ts";
import { confirmAndRemove } from "../deploy/removal.tsx";
import { helmReleaseOf } from "./managed.tsx";
import { strings } from "./strings.ts";

const { deletion: texts } = strings;

export function DeleteCard({ app }: { readonly app: App }) {
  const { run, isBusy, failure } = useAction();
  const request = { namespace: app.namespace, workloads: [workloadRef(app)] };
  const remove = () =>
    confirmAndRemove({
      helmRelease: helmReleaseOf(app),
      name: app.name,
      request,
      domains: externalAddressesOf([app]),
    });
  return (
    <Card title={texts.title}>
      <p class="quiet">{texts.hint}</p>
      <button type="button" class="danger" aria-busy={isBusy} onClick={() => run(remove)}>
        {texts.deleteApp}
      </button>
      <Failure failure={failure} />
    </Card>
  );
}
