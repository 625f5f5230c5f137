/** A row for each service, with its number of copies, its update order and its limits. */
import { everyService } from "../../../../apps/model/settings/service_entry_text.ts";
import { isCpuLimit, isMemoryLimit } from "../../../../wherry_api/deploy/limit_values.ts";
import { Card } from "../../components.tsx";
import { hasAddedDatabase, listOf, withEntry } from "../../model/deploy/settings_form.ts";
import { editRow, isSameService, Select, Text } from "./controls.tsx";
import type { Editor, EditorProps } from "./editor.ts";
import { type Row, Rows } from "./rows.tsx";
import { strings } from "./strings.ts";

const { services: texts } = strings;

const lists = ["scale", "updateOrder", "memory", "cpus"] as const;
type List = (typeof lists)[number];

/** `hasLimitsOnly` is for a database, a one-shot service and `everyService`. */
function rowOf(editor: Editor, name: string, hasLimitsOnly: boolean): Row {
  const { values, before = {}, services, onChange } = editor;
  const isOwn = (key: string) =>
    key === everyService || name === everyService ? key === name : isSameService(key, name);
  const keyIn = (list: List) => [...listOf(values, list).keys(), ...listOf(before, list).keys()].find(isOwn) ?? name;
  const valueIn = (list: List) => listOf(values, list).get(keyIn(list)) ?? "";
  const initial = {
    scale: valueIn("scale"),
    updateOrder: valueIn("updateOrder"),
    memory: valueIn("memory"),
    cpus: valueIn("cpus"),
  };
  const edited: readonly List[] = hasLimitsOnly ? lists.slice(2) : lists;
  const title = name === everyService ? texts.all : name;
  const running = listOf(before, "scale").has(keyIn("scale"))
    ? undefined
    : services.find((one) => one.name === name)?.copies;
  const edit = async () => {
    const draft = await editRow({
      title,
      isNew: false,
      initial,
      problemsOf: ({ scale, memory, cpus }) => ({
        scale: !/^(\d{0,3}|1000)$/.test(scale) && texts.badCopies,
        memory: memory.trim() !== "" && !isMemoryLimit(memory.trim()) && texts.badMemory,
        cpus: cpus !== "" && !isCpuLimit(cpus) && texts.badCpus,
      }),
      fields: (bind) => (
        <>
          {!hasLimitsOnly && (
            <>
              <Text label={texts.copies} hint={texts.copiesHint} type="number" {...bind("scale")} />
              <Select label={texts.order} options={Object.entries(texts.orders)} {...bind("updateOrder")} />
            </>
          )}
          <Text {...texts.memory} {...bind("memory")} />
          <Text {...texts.cpus} type="number" {...bind("cpus")} />
        </>
      ),
    });
    if (draft === undefined) return;
    onChange(
      edited.reduce((form, list) => withEntry(form, list, keyIn(list), draft[list].trim() || undefined), values),
    );
  };
  const details = [
    !hasLimitsOnly && texts.count(initial.scale || running),
    !hasLimitsOnly && initial.updateOrder && texts.orders[initial.updateOrder],
    initial.memory && texts.memoryLimit(initial.memory),
    initial.cpus && texts.cpuLimit(initial.cpus),
  ];
  return {
    name: title,
    edit,
    detail: details.filter(Boolean).join(" · ") || texts.noLimits,
    entries: edited.map((list) => [list, keyIn(list)]),
  };
}

export function ServicesCard({ editor }: EditorProps) {
  const { values, before = {}, inForce, services } = editor;
  const keysIn = (names: readonly List[]) =>
    [before, values]
      .flatMap((form) => names.flatMap((list) => [...listOf(form, list).keys()]))
      .filter((key) => key !== everyService);
  // A setting that cannot apply, as for a service that is gone, has a control too, so that it can be cleared.
  const others = keysIn(lists).filter((key) => !services.some(({ name }) => isSameService(key, name)));
  const hasLimitsOnly = (name: string) =>
    !keysIn(["scale", "updateOrder"]).some((key) => isSameService(key, name)) &&
    (services.some((one) => one.name === name && one.isOneShot) ||
      [before, values].some((form) => hasAddedDatabase(form, name)));
  const names = new Set([...services.map(({ name }) => name), ...others]);
  const rows = [...names, everyService].map((name) => {
    const rowWith = (one: Editor) => rowOf(one, name, name === everyService || hasLimitsOnly(name));
    return { ...rowWith(editor), earlier: inForce && rowWith({ ...editor, values: inForce }).detail };
  });
  return (
    <Card title={texts.title}>
      <Rows rows={rows} editor={editor} />
    </Card>
  );
}
