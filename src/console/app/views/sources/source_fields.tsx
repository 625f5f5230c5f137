/** The form fields for a Git source, shared by the "add" form and the settings form. */

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Source } from "../../../../apps/sources/definition/source.ts";
import type { SettingsForm } from "../../model/deploy/settings_form.ts";
import { editedFields } from "../../model/edited_fields.ts";
import { credentialFieldsFor, type SourceForm } from "../../model/source_form.ts";
import { Field } from "../../ui/index.ts";
import { useUnsavedEdits } from "../../unsaved_edits.ts";
import { AllSettings } from "../app_settings/cards.tsx";
import { type Editor, type Service, useRowProblem, useSettingEdits } from "../app_settings/editor.ts";
import { Choice } from "../data/choice.tsx";
import { strings } from "./strings.ts";

const checkboxKeys = ["prune", "autoRollback", "rehearse", "buildsNamedImages"] as const;

type TextKey = Exclude<keyof SourceForm, (typeof checkboxKeys)[number] | "keepCredentials" | keyof SettingsForm>;

/** The form's state. A field that the user has not edited shows the current value from `stored`. */
export function useSourceForm(stored: SourceForm) {
  const [edits, setEdits] = useState<Partial<SourceForm>>({});
  const settings = useSettingEdits(stored);
  const values = { ...stored, ...edits, ...settings.values };
  useUnsavedEdits(Object.keys(editedFields(stored, values)).length > 0);
  const set = (change: Partial<SourceForm>) => setEdits((before) => ({ ...before, ...change }));
  /** Returns the props for the input that edits `key`. */
  const inputProps = (key: TextKey) =>
    ({
      value: values[key],
      autocomplete: "off",
      autocapitalize: "off",
      spellcheck: false,
      onInput: ({ currentTarget }: { readonly currentTarget: { readonly value: string } }) =>
        set({ [key]: currentTarget.value }),
    }) as const;
  const { problem, locate } = useRowProblem(values);
  const editorOf = (services: readonly Service[], isDockerfileApp = false): Editor => ({
    values,
    services,
    isDockerfileApp,
    problem,
    onChange: settings.onChange,
  });
  const reset = () => {
    setEdits({});
    settings.discard();
  };
  return { values, set, inputProps, editorOf, locate, reset };
}

interface SourceFieldsProps {
  readonly form: ReturnType<typeof useSourceForm>;
  /** The source that is being edited. Undefined in the "add" form. */
  readonly source?: Source;
  /** The services of that source's app. */
  readonly services?: readonly Service[];
  /** Additional fields under "More options". */
  readonly children?: ComponentChildren;
}

function VariablesField({ form, source }: Required<Pick<SourceFieldsProps, "form" | "source">>) {
  const text = strings.form;
  const stored = source.variables.join(", ");
  return (
    <Field label={text.variables} hint={stored ? text.storedVariables(stored) : text.variablesHint}>
      <textarea {...form.inputProps("variables")} rows={3} />
    </Field>
  );
}

export function SourceFields({ form, source, services = [], children }: SourceFieldsProps) {
  const { values, set, inputProps } = form;
  const text = strings.form;
  const credentialFields = credentialFieldsFor(values.url);
  return (
    <>
      <div class="fields">
        <Field label={text.ref}>
          <input {...inputProps("ref")} placeholder={text.refPlaceholder} />
        </Field>
        <Field label={text.path} hint={text.pathHint}>
          <input {...inputProps("path")} placeholder={text.pathPlaceholder} />
        </Field>
      </div>
      {source && source.type !== "manifests" && (
        <AllSettings editor={form.editorOf(services, source.isDockerfileApp)} />
      )}
      {source && <VariablesField form={form} source={source} />}
      {credentialFields.length > 0 && (
        <details open={credentialFields.includes("sshKey") || undefined}>
          <summary>{text.privateRepository}</summary>
          {credentialFields.map((key) => {
            const [label, hint] = text.credentials[key];
            return (
              <Field
                key={key}
                label={label}
                hint={source?.credentials.includes(key) ? text.credentialStoredHint : hint}
              >
                {key === "token" ? (
                  <input {...inputProps(key)} type="password" autocomplete="new-password" />
                ) : key === "username" ? (
                  <input {...inputProps(key)} />
                ) : (
                  <textarea {...inputProps(key)} rows={3} />
                )}
              </Field>
            );
          })}
        </details>
      )}
      <details>
        <summary>{text.more}</summary>
        <div class="fields">
          {children}
          <Field label={text.interval}>
            <input {...inputProps("interval")} inputMode="numeric" />
          </Field>
          <Field label={text.profiles}>
            <input {...inputProps("profiles")} />
          </Field>
        </div>
        {checkboxKeys.map((key) => (
          <Choice key={key} checked={values[key]} onChange={(isOn) => set({ [key]: isOn })}>
            {text[key]}
          </Choice>
        ))}
      </details>
    </>
  );
}
