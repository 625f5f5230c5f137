/** A list of settings, in which each row is added, edited and removed. */
import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";
import {
  type Entry,
  type ListName,
  listOf,
  valueAt,
  withEntry,
  withoutEdit,
} from "../../model/deploy/settings_form.ts";
import { Badge, Icon } from "../../ui/index.ts";
import { changeTones } from "../settings/form_parts.tsx";
import { strings as sharedStrings } from "../settings/strings.ts";
import { type Editor, isUndeployed, problemAt } from "./editor.ts";
import { strings } from "./strings.ts";

const { value: texts } = sharedStrings;

export interface Row {
  /** Needed only if two rows without entries can have the same name. */
  readonly key?: string;
  /** Names the row in the labels of its buttons. */
  readonly name: string;
  /** Default: the name. */
  readonly title?: ComponentChildren;
  readonly detail?: ComponentChildren;
  /** The detail of the setting that is in force. */
  readonly earlier?: ComponentChildren;
  readonly status?: ComponentChildren;
  /** What the row edits. If it can be removed, the first entry is the row itself. */
  readonly entries?: readonly Entry[];
  readonly edit?: (() => void) | undefined;
  readonly remove?: (() => void) | undefined;
}

/** Returns the rows of one list. A removed row stays in its place until the deploy, so that it can be brought back. */
export function rowsOf(editor: Editor, name: ListName, rowOf: (key: string, value: string) => Row): Row[] {
  const { values, before = {}, inForce = {}, onChange } = editor;
  const running = listOf(inForce, name);
  return [...new Map([...running, ...listOf(before, name), ...listOf(values, name)])].map(([key, value]) => ({
    entries: [[name, key]],
    earlier: rowOf(key, running.get(key) ?? value).detail,
    remove: () => onChange(withEntry(values, name, key, undefined)),
    ...rowOf(key, value),
  }));
}

interface RowsProps {
  readonly rows: readonly Row[];
  readonly editor?: Editor | undefined;
  /** Shown if there is no row. */
  readonly empty?: string;
}

export function Rows({ rows, editor, empty }: RowsProps) {
  if (rows.length === 0) return <p class="quiet">{empty}</p>;
  return (
    <ul class="setting-rows">
      {rows.map((row) => (
        <RowItem key={row.key ?? row.entries?.[0]?.join() ?? row.name} row={row} editor={editor} />
      ))}
    </ul>
  );
}

function stateOf(
  { entries = [], remove }: Row,
  { before, values }: Pick<Editor, "before" | "values">,
): keyof typeof changeTones | undefined {
  const [own] = entries;
  if (!before || !own || entries.every((entry) => valueAt(before, entry) === valueAt(values, entry))) return undefined;
  if (remove && valueAt(before, own) === undefined) return "new";
  return remove && valueAt(values, own) === undefined ? "removed" : "changed";
}

export const Undeployed = ({ text }: { readonly text: string }) => (
  <>
    <Badge tone="warning">{strings.undeployed.badge}</Badge> {text}
  </>
);

function undeployedText(row: Row, { before = {}, inForce }: Editor): string {
  const state = stateOf(row, { before: inForce, values: before });
  const { added, removed, changed } = strings.undeployed;
  if (state !== "changed") return state === "new" ? added : removed;
  return changed(typeof row.earlier === "string" && row.earlier !== row.detail ? row.earlier : undefined);
}

function RowItem({ row, editor }: { readonly row: Row; readonly editor: Editor | undefined }) {
  const { name, title = name, detail, status, entries = [], edit, remove } = row;
  const state = editor && stateOf(row, editor);
  const problem = editor && problemAt(editor, ...entries);
  const item = useRef<HTMLLIElement>(null);
  useEffect(() => void (problem && item.current?.scrollIntoView({ block: "center" })), [problem]);
  const undeployed = editor && isUndeployed(editor, ...entries) ? undeployedText(row, editor) : undefined;
  const isOnlyInForce = state === undefined && undeployed === strings.undeployed.removed;
  const undo = () => {
    if (editor === undefined) return;
    const { values, isDockerfileApp, onChange } = editor;
    const earlier = (isOnlyInForce ? editor.inForce : editor.before) ?? {};
    onChange(entries.reduce((form, entry) => withoutEdit(earlier, form, entry, isDockerfileApp), values));
  };
  const isRemoved = state === "removed" || isOnlyInForce;
  const canUndo = state === "changed" || isRemoved;
  const button = (label: string, onClick: () => void, content: ComponentChildren = label) => (
    <button type="button" class="quiet" aria-label={`${label} ${name}`} onClick={onClick}>
      {content}
    </button>
  );
  return (
    <li ref={item} class={state}>
      <div>
        <b>{title}</b> {state && <Badge tone={changeTones[state]}>{texts.states[state]}</Badge>}
        {detail && <small>{detail}</small>}
        {undeployed && (
          <small>
            <Undeployed text={undeployed} />
          </small>
        )}
        {problem && (
          <small class="error" role="alert">
            {problem}
          </small>
        )}
      </div>
      {status && <span role="status">{status}</span>}
      <div class="buttons">
        {edit && !isRemoved && button(strings.edit, edit)}
        {canUndo ? button(texts.undo, undo) : remove && button(texts.remove, remove, <Icon name="trash" />)}
      </div>
    </li>
  );
}

export const AddButton = ({ label, onClick }: { readonly label: string; readonly onClick: () => void }) => (
  <button type="button" onClick={onClick}>
    <Icon name="plus" />
    {label}
  </button>
);
