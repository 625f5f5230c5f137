import { useEffect, useState } from "preact/hooks";
import { databasesOf } from "../../../../apps/compose/source_code/databases.ts";
import type { Inspection } from "../../../../apps/deploy/protocol/protocol.ts";
import type * as FileVariables from "../../../../apps/model/settings/file_variables.ts";
import { Card } from "../../components.tsx";
import { looksSecret, sourcesOf, variablesOf } from "../../model/settings/environment.ts";
import { containersOf } from "../../model/settings/workload.ts";
import { strings as sharedStrings } from "../../strings.ts";
import { Undeployed } from "../app_settings/rows.tsx";
import { strings as appSettingsStrings } from "../app_settings/strings.ts";
import { inspectFiles } from "../deploy/deploy_api.ts";
import { hintOf } from "../deploy/variables.tsx";
import { useConfigObjects } from "../settings/config_objects.ts";
import { AddRow, SaveBar, ValueRow } from "../settings/form_parts.tsx";
import { strings as settingsStrings } from "../settings/strings.ts";
import { PasteForm, usePasting } from "../settings/variables.tsx";
import { EditElsewhere } from "./edit_elsewhere.tsx";
import { strings } from "./strings.ts";
import { DriftNotice, UndeployedNotice } from "./undeployed_notice.tsx";
import { useEdit } from "./use_edit.tsx";
import type { ProjectDetails, ProjectTabProps } from "./use_project.ts";

const { variables: texts } = strings;

export function VariablesTab(props: ProjectTabProps) {
  const { project } = props;
  if (project.isEditable) return <Editor {...props} />;
  return (
    <Card title={strings.tabs.variables}>
      {project.isCopy && project.may.readSecrets ? (
        <RunningValues project={project} />
      ) : (
        <NamesByService project={project} />
      )}
      <EditElsewhere project={project} tab="environment" />
    </Card>
  );
}

function NamesByService({ project }: { readonly project: ProjectDetails }) {
  return (
    <dl class="project-variables">
      {project.apps.map(({ uid, name, template }) => {
        const names = containersOf(template).flatMap(({ env = [] }) => env.map((one) => one.name));
        return (
          <div key={uid}>
            <dt>{name}</dt>
            <dd class="mono">{[...new Set(names)].sort().join(", ") || texts.noNames}</dd>
          </div>
        );
      })}
    </dl>
  );
}

/** A restored copy has no saved files, so its values are read from its services. */
function RunningValues({ project: { namespace, apps } }: { readonly project: ProjectDetails }) {
  const containers = apps.flatMap(({ template }) => containersOf(template));
  const { objectOf } = useConfigObjects(namespace, containers.flatMap(sourcesOf));
  return (
    <ul class="value-rows">
      {containers.flatMap((container, index) =>
        variablesOf(container, objectOf).map(({ name, value }) => (
          <ValueRow
            key={`${index} ${name}`}
            name={name}
            note={container.name}
            value={value}
            isMasked={looksSecret(name, value ?? "")}
          />
        )),
      )}
    </ul>
  );
}

/** Finds out which variables the saved files use, and which they set themselves. */
function useFileDetails({ saved }: ProjectDetails) {
  const [details, setDetails] = useState<{
    inspection?: Inspection | undefined;
    yaml?: typeof FileVariables | undefined;
  }>();
  useEffect(() => {
    if (saved === undefined) return setDetails({});
    // Without either, the saved variables can still be edited. The YAML parser is large, so it is loaded on demand.
    void Promise.all([
      inspectFiles(saved).catch(() => undefined),
      import("../../../../apps/model/settings/file_variables.ts").catch(() => undefined),
    ]).then(([inspection, yaml]) => setDetails({ inspection, yaml }));
  }, [saved]);
  return details;
}

interface Row {
  /** The name of a variable of the app, or the key of a `FileVariable`. */
  readonly key: string;
  readonly name: string;
  /** Undefined if the variable is unset, or if a Git source keeps the value to itself. */
  readonly value?: string | undefined;
  readonly note?: string | undefined;
  readonly isSet: boolean;
}

function Editor({ project, nowMs }: ProjectTabProps) {
  const { saved, editedSource: source } = project;
  const [edits, setEdits] = useState<ReadonlyMap<string, string | null>>(new Map());
  const pasting = usePasting();
  const discard = () => setEdits(new Map());
  const { showPreview, drift, review, action } = useEdit(project, nowMs, discard);
  const details = useFileDetails(project);
  if (review) return review;
  if (details === undefined) return <p class="loading">{sharedStrings.loading}</p>;

  const { inspection, yaml } = details;
  const values = new Map<string, string | undefined>(
    source?.variables.map((name) => [name, undefined]) ?? Object.entries(saved?.variables ?? {}),
  );
  const declared = new Map(inspection?.variables.map((one) => [one.name, one]));
  const usesEveryVariable = inspection === undefined || inspection.isDockerfileApp || inspection.readsDotEnv;
  const inFiles = (saved && yaml?.fileVariablesOf(saved)) ?? [];
  const isInFile = (key: string) => inFiles.some((one) => one.key === key);
  const undeployed = project.inForce?.undeployedVariables.concat(drift?.undeployed ?? []) ?? [];
  const names = new Set([...values.keys(), ...declared.keys(), ...undeployed].sort());
  const rows: readonly Row[] = [
    ...[...new Set([...names, ...edits.keys()])].flatMap((name): Row[] => {
      const use = declared.get(name);
      const unusedNote = usesEveryVariable ? undefined : texts.unused(name);
      const hint = use === undefined ? unusedNote : use.generate ? texts.generated : hintOf(use);
      const note = use && values.has(name) ? undefined : hint;
      const isSet = values.has(name) || Boolean(use?.generate || use?.isInEnvFile);
      return isInFile(name) ? [] : [{ key: name, name, value: values.get(name), note, isSet }];
    }),
    ...inFiles.map((one) => ({ ...one, isSet: true, note: texts.inFile(one.service, one.path) })),
  ];
  const withEdit = (before: typeof edits, key: string, value: string | null | undefined) => {
    const row = rows.find((one) => one.key === key);
    const isUnchanged = value === undefined || value === row?.value || (value === "" && names.has(key) && !row?.value);
    return new Map(isUnchanged ? [...before].filter(([other]) => other !== key) : [...before, [key, value] as const]);
  };
  const set = (key: string, value: string | null | undefined) => setEdits((before) => withEdit(before, key, value));
  // A value that a Git app's Compose file sets itself would not change.
  const isFixedInGit = (name: string) =>
    source !== undefined &&
    !source.isDockerfileApp &&
    !values.has(name) &&
    project.apps.some(({ template }) =>
      containersOf(template).some(({ env }) => env?.some((one) => one.name === name && !one.valueFrom)),
    );
  const databases = databasesOf((source?.spec ?? saved)?.databases);
  const nameProblem = (name: string) => {
    if (!/^[A-Za-z_][\w.-]*$/.test(name)) return texts.badName(name);
    if (databases.some(([, { urlVariable }]) => urlVariable === name)) return texts.isFromDatabase(name);
    return isFixedInGit(name) ? texts.fixedInGit(name) : undefined;
  };
  const paste = (pasted: Readonly<Record<string, string>>) => {
    let all = edits;
    for (const [name, value] of Object.entries(pasted)) {
      const problem = nameProblem(name);
      if (problem !== undefined) throw new Error(problem);
      const keys = rows.flatMap((row) => (row.name === name ? row.key : []));
      for (const key of keys.length > 0 ? keys : [name]) all = withEdit(all, key, value);
    }
    setEdits(all);
  };
  const fileEdits = new Map([...edits].flatMap(([key, value]) => (isInFile(key) ? [[key, value ?? ""] as const] : [])));
  const save = () =>
    showPreview({
      variables: Object.fromEntries([...edits].filter(([key]) => !fileEdits.has(key))),
      files: yaml && ((latest) => yaml.withFileVariables(latest, fileEdits)),
    });
  return (
    <div>
      {undeployed.length > 0 && <UndeployedNotice project={project} />}
      <DriftNotice text={drift?.variables} />
      <Card title={strings.tabs.variables} actions={pasting.button}>
        {pasting.isOpen && <PasteForm {...pasting} paste={paste} hint={texts.pasteHint} />}
        {rows.length + databases.length === 0 && <p class="quiet">{texts.none}</p>}
        <ul class="value-rows">
          {databases.map(([service, { urlVariable, url }]) => (
            <li key={urlVariable} class="value-row">
              <div>
                <span class="mono">{urlVariable}</span>
                <small>{texts.fromDatabase(appSettingsStrings.databases.titleOf(service))}</small>
              </div>
              <span class="masked mono">{url.replace(/\$\{\w+\}/, "\u2022".repeat(6))}</span>
            </li>
          ))}
          {rows.map(({ key, name, value, note, isSet }) => {
            const edit = edits.get(key);
            const { added, removed } = appSettingsStrings.undeployed;
            return (
              <ValueRow
                key={key}
                name={name}
                note={
                  undeployed.includes(key) ? (
                    <Undeployed text={values.has(key) || isInFile(key) ? added : removed} />
                  ) : (
                    note
                  )
                }
                value={edit ?? value}
                placeholder={isSet ? texts.hiddenValue : ""}
                // An empty input is never masked, so that it stays while the user types.
                isMasked={(value !== undefined || !names.has(key)) && looksSecret(name, value ?? "")}
                state={edit === undefined ? undefined : edit === null ? "removed" : isSet ? "changed" : "new"}
                onChange={(text) => set(key, text)}
                onRemove={values.has(key) ? () => set(key, null) : undefined}
                onUndo={() => set(key, undefined)}
              />
            );
          })}
        </ul>
        <AddRow
          validateName={(name) =>
            rows.some((row) => row.name === name) ? settingsStrings.value.exists(name) : nameProblem(name)
          }
          add={(name, value) => set(name, value)}
        />
      </Card>
      <details class="card">
        <summary>{texts.byService}</summary>
        <NamesByService project={project} />
      </details>
      <SaveBar action={action} save={save} discard={discard} unsavedCount={edits.size} saveLabel={strings.preview}>
        {fileEdits.size > 0 && <p class="quiet">{texts.changesSavedFile}</p>}
      </SaveBar>
    </div>
  );
}
