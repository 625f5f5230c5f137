import { projectOf } from "../../../../health/diagnosis/project_of.ts";
import { Card, Failure } from "../../components.tsx";
import { externalAddressesOf, workloadRef } from "../../model/projects.ts";
import { Icon, useAction } from "../../ui/index.ts";
import { confirmAndRemove } from "../deploy/removal.tsx";
import { strings } from "./strings.ts";
import type { ProjectDetails } from "./use_project.ts";

const { settings: texts } = strings;

export function DeleteCard({
  project: { name, namespace, origin, apps, id, sources },
}: {
  readonly project: ProjectDetails;
}) {
  const { run, isBusy, failure } = useAction();
  const isCompose = origin === "compose";
  const remove = () =>
    confirmAndRemove({
      name,
      request: {
        namespace,
        // The server also deletes what it has stored about the app: its files, its variables and its record.
        forgets: true,
        ...(isCompose ? { project: id?.name ?? name } : { workloads: apps.map(workloadRef) }),
      },
      gitSource: sources[0]?.name,
      helmRelease: origin === "helm" ? name : undefined,
      domains: externalAddressesOf(apps.filter((app) => !isCompose || projectOf(app).origin === "compose")),
    });
  const button = (
    <button type="button" class="danger" aria-disabled={isBusy} onClick={() => run(remove)}>
      <Icon name="trash" />
      {texts.delete}
    </button>
  );
  return (
    <Card title={texts.deleteTitle} actions={button}>
      <p class="quiet">{texts.deleteHint}</p>
      <Failure failure={failure} />
    </Card>
  );
}
