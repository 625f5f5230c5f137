import { useState } from "preact/hooks";
import type { Variable } from "../../../../deploy/read/input.ts";
import { Card } from "../../components.tsx";
import { isSecretName } from "../../model/deploy/image_form.ts";
import { Field } from "../../ui/index.ts";
import { plainTextInputProps } from "./preview_button.tsx";
import { strings } from "./strings.ts";

interface VariablesProps {
  readonly variables: readonly Variable[];
  readonly values: Readonly<Record<string, string>>;
  readonly set: (name: string, value: string) => void;
}

const { file: texts } = strings;

export const lacksValue = ({ isNeeded, isInEnvFile }: Variable) => isNeeded && !isInEnvFile;

function hintOf({ isNeeded, isInEnvFile, generate, fallback = "" }: Variable): string {
  if (isInEnvFile) return texts.inEnvFile;
  if (generate) return generate === "domain" ? texts.generatedDomain : texts.generated;
  return isNeeded ? texts.needed : texts.fallback(fallback);
}

export function Variables({ variables, values, set }: VariablesProps) {
  const [isRevealed, setRevealed] = useState(false);
  if (variables.length === 0) return null;
  const revealCheckbox = variables.some(({ name }) => isSecretName(name)) && (
    <label>
      <input type="checkbox" checked={isRevealed} onChange={() => setRevealed(!isRevealed)} /> {texts.showValues}
    </label>
  );
  return (
    <Card title={texts.variables} actions={revealCheckbox}>
      <div class="fields variables">
        {variables
          .toSorted((a, b) => Number(lacksValue(b)) - Number(lacksValue(a)))
          .map((variable) => (
            <Field key={variable.name} label={variable.name} hint={hintOf(variable)}>
              <input
                {...plainTextInputProps}
                // "new-password" keeps a password manager from filling in the user's console sign-in token.
                {...(isSecretName(variable.name) && !isRevealed
                  ? { type: "password", autocomplete: "new-password" }
                  : {})}
                value={Object.hasOwn(values, variable.name) ? values[variable.name] : ""}
                onInput={({ currentTarget }) => set(variable.name, currentTarget.value)}
              />
            </Field>
          ))}
      </div>
    </Card>
  );
}
