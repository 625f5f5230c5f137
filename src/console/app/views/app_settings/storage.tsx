/** The rows of a Dockerfile app's databases and volumes. A Compose app has them in its file. */
import { databaseNames, databasesOf, serviceOfDatabase } from "../../../../apps/compose/source_code/databases.ts";
import { Card } from "../../components.tsx";
import { listOf, unusedVolumeName, withEntry } from "../../model/deploy/settings_form.ts";
import { editRow, Select, Text } from "./controls.tsx";
import type { Editor, EditorProps } from "./editor.ts";
import { AddButton, Rows, rowsOf } from "./rows.tsx";
import { strings } from "./strings.ts";

const { databases: databaseTexts, volumes: volumeTexts } = strings;

const definitionOf = (name: string) => databasesOf({ [name]: "" })[0]?.[1];

/** Two databases cannot set the same variable. */
const addableDatabases = ({ values }: Editor) =>
  databaseNames.filter((name) =>
    databasesOf(values.databases).every(([, { urlVariable }]) => urlVariable !== definitionOf(name)?.urlVariable),
  );

async function editDatabase(editor: Editor, name?: string): Promise<void> {
  const { values, onChange } = editor;
  const names = name
    ? databaseNames.filter((one) => serviceOfDatabase(one) === serviceOfDatabase(name))
    : addableDatabases(editor);
  const options = names.map((one) => [one, databaseTexts.titleOf(one)] as const);
  const draft = await editRow({
    title: name ? databaseTexts.titleOf(name) : databaseTexts.add,
    isNew: name === undefined,
    initial: { name: name ?? options[0]?.[0] ?? "", version: listOf(values, "databases").get(name ?? "") ?? "" },
    problemsOf: ({ version }) => ({ version: !/^(\d[\w.-]{0,40})?$/.test(version.trim()) && databaseTexts.badVersion }),
    fields: (bind, draft) => (
      <>
        {(name === undefined || options.length > 1) && (
          <Select
            label={databaseTexts.type}
            hint={databaseTexts.gives(definitionOf(draft.name)?.urlVariable)}
            options={options}
            {...bind("name")}
          />
        )}
        <Text
          label={databaseTexts.version}
          placeholder={strings.automatic}
          hint={name ? databaseTexts.keptHint : databaseTexts.versionHint(definitionOf(draft.name)?.defaultVersion)}
          {...bind("version")}
        />
      </>
    ),
  });
  if (draft) onChange(withEntry(values, "databases", name ?? draft.name, draft.version.trim(), draft.name));
}

export function DatabasesCard({ editor }: EditorProps) {
  const rows = rowsOf(editor, "databases", (name, version) => ({
    name: `${databaseTexts.titleOf(name)} ${version}`.trim(),
    detail: databaseTexts.gives(definitionOf(name)?.urlVariable),
    edit: () => editDatabase(editor, name),
  }));
  const button = <AddButton label={databaseTexts.add} onClick={() => editDatabase(editor)} />;
  return (
    <Card title={databaseTexts.title} actions={addableDatabases(editor).length > 0 && button}>
      <Rows rows={rows} editor={editor} empty={databaseTexts.none} />
    </Card>
  );
}

function mountOf(text: string) {
  const [source = "", mode = ""] = text.split(":");
  return { kind: /^[./]/.test(source) ? "directory" : "volume", source, mode };
}

async function editVolume({ values, before = {}, onChange }: Editor, path?: string): Promise<void> {
  const all = listOf(values, "volumes");
  const initial = { path: path ?? "", ...mountOf(all.get(path ?? "") ?? "") };
  const draft = await editRow({
    title: path ?? volumeTexts.add,
    isNew: path === undefined,
    initial,
    problemsOf: (draft) => ({
      path: /^\/[^:]+$/.test(draft.path.trim())
        ? draft.path.trim() !== path && all.has(draft.path.trim()) && strings.isListed(draft.path)
        : volumeTexts.badPath,
      source:
        draft.kind === "volume"
          ? !/^([A-Za-z0-9][\w.-]*)?$/.test(draft.source.trim()) && volumeTexts.badName
          : !/^[./][^:]*$/.test(draft.source.trim()) && volumeTexts.badDirectory,
    }),
    fields: (bind, { kind }) => (
      <>
        <Text label={volumeTexts.path} placeholder="/data" hint={volumeTexts.pathHint} {...bind("path")} />
        <details open={path !== undefined || undefined}>
          <summary>{strings.moreOptions}</summary>
          <Select label={volumeTexts.kind} options={Object.entries(volumeTexts.kinds)} {...bind("kind")} />
          <Text {...(kind === "volume" ? volumeTexts.name : volumeTexts.directory)} {...bind("source")} />
          <Select
            label={volumeTexts.mode}
            options={[
              [initial.mode === "rw" ? "rw" : "", volumeTexts.writable],
              ["ro", volumeTexts.readOnly],
            ]}
            {...bind("mode")}
          />
        </details>
      </>
    ),
  });
  if (draft === undefined) return;
  const newPath = draft.path.trim();
  // A volume that has no name keeps none, because a name would make it another volume.
  const staysNameless = path !== undefined && initial.source === "" && draft.mode === "";
  const source = draft.source.trim() || (staysNameless ? "" : unusedVolumeName([before, values], newPath));
  onChange(withEntry(values, "volumes", path ?? newPath, draft.mode ? `${source}:${draft.mode}` : source, newPath));
}

export function VolumesCard({ editor }: EditorProps) {
  const rows = rowsOf(editor, "volumes", (path, text) => {
    const { kind, source, mode } = mountOf(text);
    const detail = volumeTexts.keptIn(kind === "volume" ? volumeTexts.volume(source) : source, mode === "ro");
    return { name: path, detail, edit: () => editVolume(editor, path) };
  });
  return (
    <Card title={volumeTexts.title} actions={<AddButton label={volumeTexts.add} onClick={() => editVolume(editor)} />}>
      <Rows rows={rows} editor={editor} empty={volumeTexts.none} />
    </Card>
  );
}
