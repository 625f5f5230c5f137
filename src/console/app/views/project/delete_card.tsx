import { projectOf } from "../../../../health/diagnosis/project_of.ts";
import { Card, Failure } from "../../components.tsx";
import { externalAddressesOf, workloadRef } from "../../model/projects.ts";
import { Icon, useAction } from "../../ui/index.ts";
import { confirmAndRemove } from "../deploy/removal.tsx";
import { strings } from "./strings.ts";
import type { ProjectDetails } from "./use_project.ts";

const { settings: texts } = strings;

export function DeleteCard({
  project: { name, namespace, origin, apps, id, sources, isCopy },
}: {
  readonly project: ProjectDetails;
}) {
  const { run, isBusy, failure } = useAction();
  const isCompose = origin === "compose";
  const remove = () =>
    confirmAndRemove({
      // A copy has the original's name, so that alone must not confirm the deletion.
      name: isCopy ? `${namespace}/${name}` : name,
      request: {
        namespace,
        ...(isCompose ? { project: id?.name ?? name } : { workloads: apps.map(workloadRef) }),
      },
      source: sources[0],
      hasReleases: id !== undefined,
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
