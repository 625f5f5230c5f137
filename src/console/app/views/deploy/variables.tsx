import { useState } from "preact/hooks";
import type { Variable } from "../../../../apps/model/deploy_input.ts";
import { Card } from "../../components.tsx";
import { isSensitiveVariableName } from "../../model/deploy/image_form.ts";
import { Field } from "../../ui/index.ts";
import { plainTextInputProps } from "./preview_button.tsx";
import { strings } from "./strings.ts";

interface VariablesProps {
  readonly variables: readonly Variable[];
  readonly values: Readonly<Record<string, string>>;
  /**
   * Whether the user can add variables. This is true for an app built from a Dockerfile, because a Dockerfile does not
   * declare the variables that the app needs.
   */
  readonly canAdd?: boolean | undefined;
  readonly onChange: (name: string, value: string) => void;
}

const { file: texts } = strings;

export const lacksValue = ({ isNeeded, isInEnvFile }: Variable) => isNeeded && !isInEnvFile;

export function hintOf({ isNeeded, isInEnvFile, generate, isPrivate, fallback = "" }: Variable): string {
  if (isInEnvFile) return texts.inEnvFile;
  if (isPrivate) return texts.privateDomainHint;
  if (generate) return generate === "domain" ? texts.generatedDomainHint : texts.generatedValueHint;
  return isNeeded ? texts.noDefaultHint : texts.defaultValueHint(fallback);
}

export function Variables({ variables: all, values, canAdd, onChange }: VariablesProps) {
  // The field for the app's domain sets this variable.
  const declared = all.filter(({ isMainDomain, isInEnvFile }) => !isMainDomain || isInEnvFile);
  const [isRevealed, setRevealed] = useState(false);
  const added = Object.keys(values).filter(
    (name) => (canAdd || values[name]) && !declared.some((one) => one.name === name),
  );
  const variables: readonly Variable[] = [
    ...declared,
    ...added.map((name) => ({ name, isNeeded: false, isInEnvFile: false })),
  ];
  if (variables.length === 0 && !canAdd) return null;
  const revealCheckbox = variables.some(({ name }) => isSensitiveVariableName(name)) && (
    <label>
      <input type="checkbox" checked={isRevealed} onChange={() => setRevealed(!isRevealed)} /> {texts.showPasswords}
    </label>
  );
  return (
    <Card title={texts.variables} actions={revealCheckbox}>
      <div class="fields variables">
        {variables
          .toSorted((a, b) => Number(lacksValue(b)) - Number(lacksValue(a)))
          .map((variable) => (
            <Field
              key={variable.name}
              label={variable.name}
              hint={variable.isInEnvFile && values[variable.name] ? texts.overridesEnvFile : hintOf(variable)}
            >
              <input
                {...plainTextInputProps}
                // "new-password" keeps a password manager from filling in the user's console sign-in token.
                {...(isSensitiveVariableName(variable.name) && !isRevealed
                  ? { type: "password", autocomplete: "new-password" }
                  : {})}
                value={Object.hasOwn(values, variable.name) ? values[variable.name] : ""}
                onInput={({ currentTarget }) => onChange(variable.name, currentTarget.value)}
              />
            </Field>
          ))}
      </div>
      {canAdd && <NewVariable add={(name) => Object.hasOwn(values, name) || onChange(name, "")} />}
    </Card>
  );
}

function NewVariable({ add }: { readonly add: (name: string) => void }) {
  const [name, setName] = useState("");
  const isValid = /^[A-Za-z_][\w.-]*$/.test(name);
  const submit = (event: Event) => {
    event.preventDefault();
    if (!isValid) return;
    add(name);
    setName("");
  };
  return (
    <div class="bar">
      <input
        {...plainTextInputProps}
        aria-label={texts.newVariable}
        placeholder="NAME"
        value={name}
        onInput={({ currentTarget }) => setName(currentTarget.value.trim())}
        onKeyDown={(event) => event.key === "Enter" && submit(event)}
      />
      <button type="button" disabled={!isValid} onClick={submit}>
        {texts.addVariable}
      </button>
    </div>
  );
}

/** Files that lack a required variable cannot be read. With these values they can, which tells their services. */
export const placeholdersFor = (variables: readonly Variable[]): Record<string, string> =>
  Object.fromEntries(variables.filter(lacksValue).map(({ name }) => [name, "1"]));
