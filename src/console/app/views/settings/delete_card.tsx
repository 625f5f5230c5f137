import { Card, Failure } from "../../components.tsx";
import type { App } from "../../model/apps.ts";
import { externalAddressesOf, linkToProject, workloadRef } from "../../model/projects.ts";
import { useAction } from "../../ui/index.ts";
import { confirmAndRemove } from "../deploy/removal.tsx";
import type { Managers } from "./managed.tsx";
import { strings } from "./strings.ts";

const { deletion: texts } = strings;

/**
 * A card with a button that deletes the app. `managers` names the app's Git source, Helm release and Compose project.
 */
export function DeleteCard({ app, managers }: { readonly app: App; readonly managers: Managers }) {
  const { run, isBusy, failure } = useAction();
  const request = { namespace: app.namespace, workloads: [workloadRef(app)] };
  const remove = () =>
    confirmAndRemove({
      gitSource: managers.source,
      helmRelease: managers.helmRelease,
      subject: "app",
      name: app.name,
      request,
      domains: externalAddressesOf([app]),
    });
  return (
    <Card title={texts.title} actions={managers.project && <a href={linkToProject(app)}>{texts.openProject}</a>}>
      <p class="quiet">{texts.hint}</p>
      <button type="button" class="danger" aria-busy={isBusy} onClick={() => run(remove)}>
        {texts.deleteApp}
      </button>
      <Failure failure={failure} />
    </Card>
  );
}
