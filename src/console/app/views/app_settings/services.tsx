/** A row for each service, with its number of copies and its update order. */
import { everyService } from "../../../../apps/deploy/settings/service_entry_text.ts";
import { Card } from "../../components.tsx";
import { hasAddedDatabase, listOf, withEntry } from "../../model/deploy/settings_form.ts";
import { editRow, isSameService, Select, Text } from "./controls.tsx";
import type { Editor, EditorProps } from "./editor.ts";
import { type Row, Rows } from "./rows.tsx";
import { strings } from "./strings.ts";

const { services: texts } = strings;

function rowOf(editor: Editor, name: string): Row {
  const { values, before = {}, services, onChange } = editor;
  const keyIn = (list: "scale" | "updateOrder") =>
    [...listOf(values, list).keys(), ...listOf(before, list).keys()].find((key) => isSameService(key, name)) ?? name;
  const [scaleKey, orderKey] = [keyIn("scale"), keyIn("updateOrder")];
  const copies = listOf(values, "scale").get(scaleKey) ?? "";
  const order = listOf(values, "updateOrder").get(orderKey) ?? "";
  const running = listOf(before, "scale").has(scaleKey) ? undefined : services.find((one) => one.name === name)?.copies;
  const edit = async () => {
    const draft = await editRow({
      ...{ title: name, isNew: false, initial: { copies, order } },
      problemsOf: (draft) => ({ copies: !/^(\d{0,3}|1000)$/.test(draft.copies) && texts.badCopies }),
      fields: (bind) => (
        <>
          <Text label={texts.copies} hint={texts.copiesHint} type="number" {...bind("copies")} />
          <Select label={texts.order} options={Object.entries(texts.orders)} {...bind("order")} />
        </>
      ),
    });
    if (draft === undefined) return;
    const scaled = withEntry(values, "scale", scaleKey, draft.copies || undefined);
    onChange(withEntry(scaled, "updateOrder", orderKey, draft.order || undefined));
  };
  return {
    ...{ name, edit },
    detail: [texts.count(copies || running), order && texts.orders[order]].filter(Boolean).join(" · "),
    entries: [
      ["scale", scaleKey],
      ["updateOrder", orderKey],
    ],
  };
}

export function ServicesCard({ editor }: EditorProps) {
  const { values, before = {}, services } = editor;
  const isDatabase = (name: string) => [before, values].some((form) => hasAddedDatabase(form, name));
  const known = services.flatMap(({ name, isOneShot }) => (isOneShot || isDatabase(name) ? [] : name));
  // A setting for a service that is gone has a row too, so that it can be cleared.
  const others = [before, values]
    .flatMap(({ scale, updateOrder }) => Object.keys({ ...scale, ...updateOrder }))
    .filter((key) => key !== everyService && !known.some((name) => isSameService(key, name)));
  const rows = [...new Set([...known, ...others])].map((name) => rowOf(editor, name));
  if (rows.length === 0) return null;
  return (
    <Card title={texts.title}>
      <Rows rows={rows} editor={editor} />
    </Card>
  );
}
