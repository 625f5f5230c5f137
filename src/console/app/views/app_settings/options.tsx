/** The settings that are single values. */
import { everyService } from "../../../../apps/model/settings/service_entry_text.ts";
import { parseGoDurationMs } from "../../../../kinds/meta/timestamp.ts";
import { Card } from "../../components.tsx";
import { type Entry, hasAddedDatabase, listOf, valueAt, withEntry } from "../../model/deploy/settings_form.ts";
import { editRow, Fold, Select, Text } from "./controls.tsx";
import { type Editor, type EditorProps, isUndeployed, problemAt } from "./editor.ts";
import { AddButton, Rows, rowsOf, Undeployed } from "./rows.tsx";
import { strings } from "./strings.ts";

const { options: texts } = strings;

type Name = Exclude<keyof typeof texts, "probePath" | "order">;

/** Returns the props that mark a control whose saved value is not in force. `earlier` names the one that is. */
function undeployedProps(editor: Editor, entries: readonly Entry[], earlier?: string) {
  return isUndeployed(editor, ...entries) && { hint: <Undeployed text={strings.undeployed.changed(earlier)} /> };
}

/** Returns the props of the control for one setting. `parse` is needed unless the setting is a text. */
function bind(editor: Editor, name: Name, parse: (text: string) => unknown = String) {
  const labels = texts[name];
  const earlier = `${editor.inForce?.[name] ?? ""}`;
  const option = "options" in labels ? labels.options.find(([value]) => value === earlier) : undefined;
  return {
    ...labels,
    ...undeployedProps(editor, [[name]], option?.[1] ?? (earlier || "no value")),
    value: `${editor.values[name] ?? ""}`,
    error: problemAt(editor, [name]),
    onChange: (text: string) => editor.onChange({ [name]: text === "" ? undefined : parse(text) }),
  };
}

function foldProps(editor: Editor, names: readonly Name[], rows: readonly (readonly [Entry, string])[] = []) {
  const all = [...names.map((name): readonly [Entry, string] => [[name], texts[name].label]), ...rows];
  const entries = all.map(([entry]) => entry);
  return {
    changed: [...new Set(all.map(([entry, label]) => valueAt(editor.values, entry) !== undefined && label))],
    hasProblem: problemAt(editor, ...entries) !== undefined || isUndeployed(editor, ...entries),
  };
}

export function DomainOptions({ editor }: EditorProps) {
  const probe = bind(editor, "probe");
  const isOff = probe.value === "off";
  return (
    <Fold title={strings.domainOptions} {...foldProps(editor, ["httpsRedirect", "requestLog", "probe"])}>
      <div class="fields wide">
        <Select {...bind(editor, "httpsRedirect")} options={texts.httpsRedirect.options} />
        <Select {...bind(editor, "requestLog")} options={texts.requestLog.options} />
        <Select {...probe} options={texts.probe.options} value={isOff ? "off" : ""} error={undefined} />
        {!isOff && <Text {...probe} {...texts.probePath} />}
      </div>
    </Fold>
  );
}

export function CommandsCard({ editor }: EditorProps) {
  return (
    <Card title={strings.commands}>
      <div class="fields wide">
        <Text {...bind(editor, "startCommand")} />
        <Text {...bind(editor, "releaseCommand")} />
      </div>
    </Card>
  );
}

export interface BuildProps {
  /** An app that runs an image has the settings of a Dockerfile app, except for those of a build. */
  readonly isImageApp?: boolean;
  /** A generated Dockerfile has no other context or target. */
  readonly isSourceCode?: boolean;
}

const rareNames = [
  "port",
  "releaseTimeout",
  "failover",
  "continuousBackup",
  "procfile",
  "buildContext",
  "target",
] as const;

export function MoreSettings({ editor, isImageApp, isSourceCode }: EditorProps & BuildProps) {
  const { values, isDockerfileApp, onChange } = editor;
  const isBuilt = isDockerfileApp && !isImageApp;
  const order: Entry = ["updateOrder", everyService];
  const rows = [...listOf(values, "buildArgs").keys()].map(
    (key) => [["buildArgs", key], strings.buildArgs.title] as const,
  );
  const names = rareNames.filter((name) => isDockerfileApp || name !== "port");
  const fold = foldProps(editor, names, [[order, texts.order.label], [["syncWrites"], texts.failover.label], ...rows]);
  // A control with a value stays visible, so that the user can clear it.
  return (
    <Fold title={strings.moreSettings} {...fold}>
      <div class="fields wide">
        {(isDockerfileApp || (values.port && !values.host)) && <Text {...bind(editor, "port", Number)} type="number" />}
        {(values.releaseCommand || values.releaseTimeout) && (
          <Text
            {...bind(editor, "releaseTimeout", (minutes) => `${minutes}m`)}
            type="number"
            value={values.releaseTimeout ? `${(parseGoDurationMs(values.releaseTimeout) ?? 0) / 60_000}` : ""}
          />
        )}
        <Select
          {...texts.failover}
          {...undeployedProps(editor, [["failover"], ["syncWrites"]])}
          value={values.syncWrites ? "sync" : values.failover ? "on" : ""}
          error={problemAt(editor, ["failover"], ["syncWrites"])}
          onChange={(value) =>
            onChange({ failover: value !== "" || undefined, syncWrites: value === "sync" || undefined })
          }
        />
        <ContinuousBackup editor={editor} />
        {(!isDockerfileApp || valueAt(values, order) !== undefined) && (
          <Select
            {...texts.order}
            {...undeployedProps(editor, [order])}
            options={Object.entries(strings.services.orders)}
            value={values.updateOrder?.[everyService] ?? ""}
            error={problemAt(editor, order)}
            onChange={(value) => onChange(withEntry(values, "updateOrder", everyService, value || undefined))}
          />
        )}
        {(isBuilt || values.procfile) && (
          <Select {...bind(editor, "procfile", Boolean)} options={texts.procfile.options} />
        )}
        {((isBuilt && !isSourceCode) || values.buildContext || values.target) && (
          <>
            <Text {...bind(editor, "buildContext")} />
            <Text {...bind(editor, "target")} />
          </>
        )}
      </div>
      {(isBuilt || rows.length > 0) && <BuildArguments editor={editor} />}
    </Fold>
  );
}

/** Without the setting, a deployed database stays as it runs, so the control shows that. */
function ContinuousBackup({ editor }: EditorProps) {
  const { values, before, services, isDockerfileApp } = editor;
  const control = bind(editor, "continuousBackup");
  const states = services.flatMap(({ hasContinuousBackup }) => hasContinuousBackup ?? []);
  const mayHavePostgres = isDockerfileApp
    ? hasAddedDatabase(values, "postgres")
    : states.length > 0 || services.every(({ copies }) => copies === undefined);
  if (!mayHavePostgres && control.value === "") return null;
  if (states.length === 0) return <Select {...control} options={texts.continuousBackup.options} />;
  const running = states.includes(true) ? "on" : "off";
  return (
    <Select
      {...control}
      options={texts.continuousBackup.options.filter(([value]) => value !== "")}
      value={control.value || running}
      onChange={(value) => control.onChange(value === running && !before?.continuousBackup ? "" : value)}
    />
  );
}

function BuildArguments({ editor }: EditorProps) {
  const { values, onChange } = editor;
  const { title, add, none, ...labels } = strings.buildArgs;
  const all = listOf(values, "buildArgs");
  const edit = async (key?: string) => {
    const draft = await editRow({
      title: key ?? add,
      isNew: key === undefined,
      initial: { name: key ?? "", value: all.get(key ?? "") ?? "" },
      problemsOf: ({ name }) => ({
        name: /^[^\s=]+$/.test(name) ? name !== key && all.has(name) && strings.isListed(name) : labels.badName,
      }),
      fields: (bind) => (
        <>
          <Text label={labels.name} {...bind("name")} />
          <Text label={labels.value} hint={labels.valueHint} {...bind("value")} />
        </>
      ),
    });
    if (draft) onChange(withEntry(values, "buildArgs", key ?? draft.name, draft.value, draft.name));
  };
  const rows = rowsOf(editor, "buildArgs", (name, detail) => ({ name, detail, edit: () => edit(name) }));
  return (
    <>
      <div class="card-header">
        <h3>{title}</h3>
        <AddButton label={add} onClick={() => edit()} />
      </div>
      <Rows rows={rows} editor={editor} empty={none} />
    </>
  );
}
