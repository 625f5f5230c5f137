import { useState } from "preact/hooks";
import { parseEnvFile } from "../../../../apps/compose/syntax/env_file.ts";
import { Card } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { pluralOf } from "../../model/settings/entries.ts";
import { isVariableName, looksSecret, type Variable, type VariableEdit } from "../../model/settings/environment.ts";
import { hasEditableContainers } from "../../model/settings/workload.ts";
import { Field, useAction } from "../../ui/index.ts";
import { confirmDiscard, useUnsavedEdits } from "../../unsaved_edits.ts";
import { AddRow, noTextAssistance, ValueRow } from "./form_parts.tsx";
import { strings } from "./strings.ts";

const { environment: texts } = strings;

interface VariablesProps {
  readonly app: App;
  readonly container: string;
  readonly title: string;
  readonly variables: readonly Variable[];
  readonly edits: readonly VariableEdit[];
  readonly setEdits: (edits: readonly VariableEdit[]) => void;
}

/** One container's variables, with the unsaved changes. */
export function Variables({ app, container, title, variables, edits, setEdits }: VariablesProps) {
  const pasting = usePasting();
  const canEdit = hasEditableContainers(app.typeName);
  const findVariable = (name: string) => variables.find((one) => one.name === name);
  // Returns `currentEdits` with one variable set to `value`. A value of undefined removes the variable.
  const editsWithValue = (
    currentEdits: readonly VariableEdit[],
    name: string,
    value: string | undefined,
    isSecret = false,
  ) => {
    const variable = findVariable(name);
    const otherEdits = currentEdits.filter((one) => one.name !== name);
    if (value !== undefined && value === variable?.value) return otherEdits;
    // If the variable already has an edit, update that edit's value instead of creating a new edit. The existing edit
    // remembers the variable's original `env` entry, which is used to detect a concurrent change.
    const existingEdit = currentEdits.find((one) => one.name === name);
    if (existingEdit !== undefined) return currentEdits.map((one) => (one === existingEdit ? { ...one, value } : one));
    const kind = variable?.kind ?? (isSecret ? "Secret" : "plain");
    return [...otherEdits, { container, name, kind, entry: variable?.entry, isNew: variable === undefined, value }];
  };
  const setVariable = (name: string, value: string | undefined, isSecret?: boolean) =>
    setEdits(editsWithValue(edits, name, value, isSecret));
  const paste = (values: Readonly<Record<string, string>>) => {
    for (const name of Object.keys(values)) {
      if (!isVariableName(name)) throw new Error(`${name}: ${texts.badName}`);
      if (findVariable(name)?.kind === "computed") throw new Error(texts.notEditable(name));
    }
    setEdits(
      Object.entries(values).reduce(
        (all, [name, value]) => editsWithValue(all, name, value, looksSecret(name, value)),
        edits,
      ),
    );
  };
  const noteOf = ({ kind, source }: Pick<Variable, "kind" | "source">) => {
    if (source === undefined)
      return { expanded: texts.expansionNote, computed: texts.setByNodeNote, plain: "", Secret: kind, ConfigMap: kind }[
        kind
      ];
    return (
      <>
        {source.kind}{" "}
        <a href={linkTo("object", "v1", pluralOf(source.kind), app.namespace, source.name)}>{source.name}</a>
      </>
    );
  };
  const rows: readonly Variable[] = [...variables, ...edits.filter(({ name }) => findVariable(name) === undefined)];
  return (
    <Card title={title} actions={canEdit && pasting.button}>
      {pasting.isOpen && <PasteForm {...pasting} paste={paste} hint={texts.pasteHint} />}
      {rows.length === 0 && <p class="quiet">{texts.none}</p>}
      <ul class="value-rows">
        {rows.map((variable) => {
          const { name, kind, entry } = variable;
          const edit = edits.find((one) => one.name === name);
          // A variable without an `entry` in `env` comes from `envFrom`. Editing it adds an `env` entry, which
          // overrides the value from the Secret or ConfigMap.
          const overriddenSource = edit && entry === undefined ? variable.source : variable.overriddenSource;
          return (
            <ValueRow
              key={name}
              name={name}
              note={
                <>
                  {noteOf(variable)}
                  {overriddenSource && (
                    <div>{texts.overrides(`${overriddenSource.kind} ${overriddenSource.name}`)}</div>
                  )}
                </>
              }
              value={(edit ?? variable).value}
              placeholder={texts.unreadable}
              isMasked={kind === "Secret" || kind === "ConfigMap"}
              state={edit && (edit.isNew ? "new" : edit.value === undefined ? "removed" : "changed")}
              onChange={canEdit && kind !== "computed" ? (value) => setVariable(name, value) : undefined}
              onRemove={canEdit && entry !== undefined ? () => setVariable(name, undefined) : undefined}
              onUndo={() => setEdits(edits.filter((one) => one !== edit))}
            />
          );
        })}
      </ul>
      {canEdit && (
        <AddRow
          validateName={(name) =>
            rows.some((one) => one.name === name)
              ? strings.value.exists(name)
              : isVariableName(name)
                ? undefined
                : texts.badName
          }
          suggestsSecret={looksSecret}
          add={setVariable}
        />
      )}
    </Card>
  );
}

/** Holds the text of a `PasteForm`, and returns the button that opens and closes the form. */
export function usePasting() {
  const [text, setText] = useState<string>();
  const isOpen = text !== undefined;
  useUnsavedEdits(Boolean(text));
  const toggle = async () => (!text || (await confirmDiscard())) && setText(isOpen ? undefined : "");
  const button = (
    <button type="button" aria-expanded={isOpen} onClick={toggle}>
      {texts.paste}
    </button>
  );
  return { isOpen, text, setText, button };
}

interface PasteFormProps {
  readonly text: string | undefined;
  /** Undefined closes the form. */
  readonly setText: (text: string | undefined) => void;
  /** May throw, which rejects the text. */
  readonly paste: (values: Readonly<Record<string, string>>) => void;
  readonly hint: string;
}

export function PasteForm({ text = "", setText, paste, hint }: PasteFormProps) {
  const { run, failure } = useAction();
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    void run(async () => {
      // Reject a $NAME reference to an undefined variable. Compose replaces such a reference with an empty string,
      // which would silently truncate a password like "abc$def".
      const rejectUndefinedVariable = (name: string) => {
        throw new Error(texts.undefinedVariable(name));
      };
      const values = parseEnvFile(text, ".env", {}, { onUnset: rejectUndefinedVariable });
      if (Object.keys(values).length === 0) throw new Error(texts.noVariablesInText);
      paste(values);
      setText(undefined);
    });
  };
  return (
    <form class="paste" onSubmit={submit}>
      <Field label={texts.pasteFieldLabel} hint={hint} error={failure?.message}>
        <textarea
          {...noTextAssistance}
          rows={6}
          value={text}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
        />
      </Field>
      <button type="submit">{texts.import}</button>
    </form>
  );
}
