import { metadataList } from "../../../../diagnosis/ingress_causes.ts";
import { composeProjectLabel } from "../../../../kinds/meta/compose_label.ts";
import { ApiFailure, applyChange, read } from "../../api.ts";
import type { Cluster } from "../../cluster.ts";
import { Card, Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { changeOf } from "../../model/actions.ts";
import type { App } from "../../model/apps.ts";
import { pathOf } from "../../model/paths.ts";
import { type Deletion, type DeletionInput, type Listed, planDeletion } from "../../model/settings/deletion.ts";
import { confirmAction, Notice, useAction } from "../../ui/index.ts";
import type { Managers } from "./managed.tsx";
import { strings } from "./strings.ts";

const { deletion: texts } = strings;

interface DeleteCardProps {
  readonly app: App;
  readonly cluster: Cluster;
  readonly managers: Managers;
}

export function DeleteCard({ app, cluster, managers }: DeleteCardProps) {
  const { run, isBusy, failure } = useAction();
  const { namespace } = app;
  const remove = async (project: string | undefined) => {
    const allApps = cluster.apps.filter((one) => one.namespace === namespace);
    const apps =
      project === undefined
        ? [app]
        : allApps.filter(({ metadata }) => metadata.labels?.[composeProjectLabel] === project);
    const [claims, secrets, configMaps, policies] = await Promise.all([
      list<DeletionInput["claims"][number]>(pathOf("v1", "persistentvolumeclaims", namespace), "application/json"),
      list(pathOf("v1", "secrets", namespace)),
      list(pathOf("v1", "configmaps", namespace)),
      list(pathOf("networking.k8s.io/v1", "networkpolicies", namespace)),
    ]);
    const { statefulSets } = cluster.objects;
    const plan = planDeletion({ apps, project, allApps, statefulSets, claims, secrets, configMaps, policies });
    let deletesVolumes = true;
    const text = (
      <>
        {managers.source && <Notice tone="warning">{texts.source(managers.source)}</Notice>}
        {managers.helm && <Notice tone="warning">{texts.helm(managers.helm)}</Notice>}
        <ul class="effects">
          <li>{texts.apps(apps.map(({ name }) => name))}</li>
          <li>{texts.services(plan.services)}</li>
          <li>{texts.domains(plan.domains)}</li>
          {plan.kept.length > 0 && <li>{texts.kept(plan.kept)}</li>}
          {plan.volumes.length === 0 && <li>{texts.noVolumes}</li>}
        </ul>
        {plan.volumes.length > 0 && (
          <>
            <label class="choice">
              <input
                type="checkbox"
                defaultChecked
                onChange={({ currentTarget }) => (deletesVolumes = currentTarget.checked)}
              />
              {texts.volumes(plan.volumes.map(({ target }) => target.name))}
            </label>
            <small>{texts.trash}</small>
          </>
        )}
      </>
    );
    const question =
      project === undefined
        ? { title: texts.question(app.name), verb: texts.app, typeToConfirm: app.name }
        : { title: texts.projectQuestion(project), verb: texts.project, typeToConfirm: project };
    if (!(await confirmAction({ ...question, text }))) return;
    const page = location.hash;
    await deleteAll([...plan.objects, ...(deletesVolumes ? plan.volumes : [])]);
    // The user may have moved on meanwhile.
    if (location.hash === page) location.hash = linkTo("apps");
  };
  return (
    <Card title={texts.title}>
      <p class="quiet">{texts.hint}</p>
      <div class="buttons" aria-busy={isBusy}>
        <button type="button" class="danger" onClick={() => run(() => remove(undefined))}>
          {texts.app}
        </button>
        {managers.project !== undefined && (
          <button type="button" class="danger" onClick={() => run(() => remove(managers.project))}>
            {texts.project}
          </button>
        )}
      </div>
      <Failure failure={failure} />
    </Card>
  );
}

/** Objects that the user may not list are left alone. */
async function list<T = Listed>(path: string, accept = metadataList): Promise<readonly T[]> {
  try {
    return (await read<{ readonly items?: readonly T[] }>(path, { accept })).items ?? [];
  } catch (error) {
    if (error instanceof ApiFailure && error.status === 403) return [];
    throw error;
  }
}

/** A dry run comes first, so that a missing permission deletes nothing. */
async function deleteAll(deletions: readonly Deletion[]): Promise<void> {
  for (const dryRun of [["All"], undefined])
    for (const [at, { resource, target }] of deletions.entries()) {
      const change = changeOf({ verb: "delete" }, resource, target);
      await applyChange({ ...change, body: Object.assign({ dryRun }, change.body) }).catch((error: ApiFailure) => {
        if (error.status === 404) return;
        const left = deletions.slice(at).map((one) => `${one.resource.plural}/${one.target.name}`);
        const message = dryRun ? texts.unchanged(error.message) : texts.partial(error.message, left);
        // The page may be gone by now, together with its app.
        if (!dryRun) void confirmAction({ title: texts.title, text: message, verb: texts.close, button: "primary" });
        throw new Error(message);
      });
    }
}
