/** The dialog that edits a row, and the controls of the settings. */
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { objectName } from "../../../../apps/compose/project/names.ts";
import { showDialog } from "../../ui/dialog.ts";
import { Field } from "../../ui/index.ts";
import { confirmDiscard, useUnsavedEdits } from "../../unsaved_edits.ts";
import { plainTextInputProps } from "../deploy/preview_button.tsx";
import type { Service } from "./editor.ts";
import { strings } from "./strings.ts";

interface Binding {
  readonly value: string;
  readonly error?: string | undefined;
  readonly onChange: (value: string) => void;
}

interface ControlProps extends Binding {
  readonly label: string;
  readonly hint?: ComponentChildren;
}

type Draft = Readonly<Record<string, string>>;

interface RowDialog<Values extends Draft> {
  readonly title: string;
  readonly isNew: boolean;
  readonly initial: Values;
  readonly problemsOf: (draft: Values) => { readonly [Key in keyof Values]?: string | false | undefined };
  readonly fields: (bind: (key: keyof Values) => Binding, draft: Values) => ComponentChildren;
}

/** Resolves to undefined if the user cancels, or changes nothing. */
export const editRow = <Values extends Draft>(dialog: RowDialog<Values>) =>
  showDialog<Values>(dialog.title, (close) => <RowForm {...dialog} close={close} />);

function RowForm<Values extends Draft>(props: RowDialog<Values> & { readonly close: (draft?: Values) => void }) {
  const { title, isNew, initial, problemsOf, fields, close } = props;
  const [draft, setDraft] = useState(initial);
  const [wasSubmitted, setSubmitted] = useState(false);
  const problems = problemsOf(draft);
  const bind = (key: keyof Values): Binding => ({
    value: draft[key] ?? "",
    error: (wasSubmitted && problems[key]) || undefined,
    onChange: (value) => setDraft((before) => ({ ...before, [key]: value })),
  });
  const isEdited = JSON.stringify(draft) !== JSON.stringify(initial);
  useUnsavedEdits(isEdited);
  const askOnEscape = (event: Event) => {
    event.preventDefault();
    void confirmDiscard().then((isConfirmed) => isConfirmed && close());
  };
  const guardDialog = (form: HTMLFormElement | null) => {
    if (form?.parentElement) form.parentElement.oncancel = isEdited ? askOnEscape : null;
  };
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    setSubmitted(true);
    if (!isNew && !isEdited) close();
    else if (!Object.values(problems).some(Boolean)) close(draft);
  };
  return (
    <form ref={guardDialog} noValidate onSubmit={submit}>
      <h2>{title}</h2>
      {fields(bind, draft)}
      <div class="buttons">
        <button type="button" onClick={() => close()}>
          {strings.cancel}
        </button>
        <button type="submit" class="primary">
          {isNew ? strings.add : strings.done}
        </button>
      </div>
    </form>
  );
}

const inputTypes = {
  text: { type: "text" },
  number: { type: "number", step: "any" },
  time: { type: "time" },
  password: { type: "password", autocomplete: "new-password" },
} as const;

interface TextProps extends ControlProps {
  readonly placeholder?: string | undefined;
  readonly type?: keyof typeof inputTypes | "lines";
}

export function Text({ label, hint, error, value, onChange, placeholder, type = "text" }: TextProps) {
  const props = {
    ...plainTextInputProps,
    value,
    placeholder,
    onInput: ({ currentTarget }: { readonly currentTarget: { readonly value: string } }) =>
      onChange(currentTarget.value),
  };
  return (
    <Field label={label} hint={hint} error={error}>
      {type === "lines" || value.includes("\n") ? (
        <textarea {...props} rows={2} />
      ) : (
        <input {...props} {...inputTypes[type]} />
      )}
    </Field>
  );
}

/** A value, or a value and its title. */
export type Option = string | readonly [value: string, title: string];

/** A value that is not among the options, such as one from the command line, is offered too. */
export function Select({
  label,
  hint,
  error,
  value,
  onChange,
  options,
}: ControlProps & { options: readonly Option[] }) {
  const titles = new Map(options.map((option) => (typeof option === "string" ? [option, option] : option)));
  if (!titles.has(value)) titles.set(value, value);
  return (
    <Field label={label} hint={hint} error={error}>
      <select value={value} onChange={({ currentTarget }) => onChange(currentTarget.value)}>
        {[...titles].map(([option, title]) => (
          <option key={option} value={option}>
            {title}
          </option>
        ))}
      </select>
    </Field>
  );
}

/** The settings may spell a service as its Compose file does, such as "mail_worker" for "mail-worker". */
export const isSameService = (a: string, b: string) => a === b || (a !== "" && objectName(a) === objectName(b));

/** `none` is the title of the empty value. If the services are not known, the name is typed. */
export function ServiceSelect({
  services,
  none,
  ...binding
}: Binding & { services: readonly Service[]; none: string }) {
  if (services.length === 0) return <Text label={strings.service} placeholder={none} {...binding} />;
  const options = services.map(({ name }): Option => [isSameService(binding.value, name) ? binding.value : name, name]);
  return <Select label={strings.service} options={[["", none], ...options]} {...binding} />;
}

interface FoldProps {
  readonly title: string;
  /** The labels of the controls that have a value, so that the fold hides nothing that is in effect. */
  readonly changed: readonly (string | false)[];
  readonly hasProblem: boolean;
  readonly children: ComponentChildren;
}

export const Fold = ({ title, changed, hasProblem, children }: FoldProps) => (
  <details class="card fold" ref={(element) => void (hasProblem && element?.setAttribute("open", ""))}>
    <summary>
      <b>{title}</b> {changed.some(Boolean) && <small>({changed.filter(Boolean).join(", ")})</small>}
    </summary>
    {children}
  </details>
);
