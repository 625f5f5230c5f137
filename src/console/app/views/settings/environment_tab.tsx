import { useState } from "preact/hooks";
import { Card, Failure } from "../../components.tsx";
import type { App } from "../../model/apps.ts";
import { attachedResourcesOf } from "../../model/attached_resources.ts";
import { type ConfigRef, pluralOf } from "../../model/settings/entries.ts";
import { planEnvironment, sourcesOf, type VariableEdit, variablesOf } from "../../model/settings/environment.ts";
import { containersOf, hasEditableContainers } from "../../model/settings/workload.ts";
import { Notice, useAction } from "../../ui/index.ts";
import type { AppTabProps } from "../app/tab_props.ts";
import { useConfigObjects } from "./config_objects.ts";
import { SaveBar } from "./form_parts.tsx";
import { KeysForm } from "./keys_form.tsx";
import { HelmNotice } from "./managed.tsx";
import { randomSuffix } from "./requests.ts";
import { rollOut } from "./rollout.tsx";
import { strings } from "./strings.ts";
import { Variables } from "./variables.tsx";

const { environment: texts } = strings;

/**
 * An app's Environment tab. The `key` prop resets its state, so that unsaved changes do not carry over to another app.
 */
export const EnvironmentTab = ({ app }: AppTabProps) => <Environment key={app.uid} app={app} />;

function Environment({ app }: { readonly app: App }) {
  const containers = containersOf(app.template);
  const configObjects = useConfigObjects(app.namespace, containers.flatMap(sourcesOf));
  const [edits, setEdits] = useState<readonly VariableEdit[]>([]);
  const [successMessage, setSuccessMessage] = useState<string>();
  const action = useAction();
  const save = async () => {
    const { objects, patch } = planEnvironment(app, edits, randomSuffix());
    const objectsToCreate = objects.map((body) => ({
      resource: { groupVersion: "v1", plural: pluralOf(body.kind) },
      body,
    }));
    const rolloutTiming = await rollOut(app, { patch, objects: objectsToCreate });
    if (rolloutTiming === undefined) return;
    setEdits((current) => current.filter((edit) => !edits.includes(edit)));
    setSuccessMessage(strings.saved[rolloutTiming]);
  };
  const containerVariables = containers.map((container) => ({
    name: container.name,
    variables: variablesOf(container, configObjects.objectOf),
  }));
  // This tab never edits a Secret or ConfigMap in place. It saves the changed values in a copy named APP-env-*. List
  // the objects that will be copied, so that a note can name them. Omit objects that are already such copies.
  const sourcesToCopy = edits.flatMap(({ container, name, value }) => {
    const { source } =
      containerVariables.find((one) => one.name === container)?.variables.find((one) => one.name === name) ?? {};
    return source === undefined || value === undefined || source.name.startsWith(`${app.name}-env-`)
      ? []
      : `${source.kind} ${source.name}`;
  });
  return (
    <>
      {hasEditableContainers(app.typeName) ? (
        <HelmNotice app={app} />
      ) : (
        <Notice tone="info">{strings.containersNotEditable(app.kind)}</Notice>
      )}
      <Failure failure={configObjects.failure} />
      <div>
        {containerVariables.map(({ name, variables }) => (
          <Variables
            key={name}
            app={app}
            container={name}
            title={containerVariables.length > 1 ? texts.titleOf(name) : texts.title}
            variables={variables}
            edits={edits.filter(({ container }) => container === name)}
            setEdits={(containerEdits) => {
              setSuccessMessage(undefined);
              setEdits([...edits.filter(({ container }) => container !== name), ...containerEdits]);
            }}
          />
        ))}
        <SaveBar
          unsavedCount={edits.length}
          saveLabel={app.pods.length > 0 && app.typeName !== "cronjob" ? strings.saveAndRestart : strings.save}
          action={action}
          successMessage={successMessage}
          save={save}
          discard={() => setEdits([])}
        >
          {sourcesToCopy.length > 0 && <p class="quiet">{texts.storedInCopyNote([...new Set(sourcesToCopy)])}</p>}
        </SaveBar>
      </div>
      <MountedFiles app={app} />
    </>
  );
}

function MountedFiles({ app }: { readonly app: App }) {
  const [editedObject, setEditedObject] = useState<ConfigRef>();
  const mounted = attachedResourcesOf(app).flatMap(({ kind, name, uses }) => {
    const paths = uses.filter((use) => use.startsWith("/"));
    // Skip the cluster's CA, which every pod with a ServiceAccount token mounts.
    const isAppMount = paths.length > 0 && name !== "kube-root-ca.crt";
    return isAppMount && (kind === "Secret" || kind === "ConfigMap") ? [{ kind, name, paths } as const] : [];
  });
  if (mounted.length === 0) return null;
  return (
    <>
      <Card title={texts.mountedFilesTitle}>
        <ul class="value-rows">
          {mounted.map(({ kind, name, paths }) => (
            <li key={`${kind}/${name}`} class="value-row">
              <div>
                {name}
                <small>{kind}</small>
              </div>
              <span class="mono">{paths.join(", ")}</span>
              <div class="buttons">
                <button
                  type="button"
                  aria-label={`${texts.edit} ${name}`}
                  onClick={() => setEditedObject({ kind, name })}
                >
                  {texts.edit}
                </button>
              </div>
            </li>
          ))}
        </ul>
      </Card>
      {editedObject && (
        <KeysForm
          key={`${editedObject.kind}/${editedObject.name}`}
          {...editedObject}
          namespace={app.namespace}
          app={app}
        />
      )}
    </>
  );
}
