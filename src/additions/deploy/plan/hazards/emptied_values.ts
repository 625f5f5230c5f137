/**
 * Detects variables and Secret keys that a deploy would accidentally empty, and reports them as hazards that the user
 * must confirm. Removing a variable or a key from the files is an ordinary edit, not a hazard. The "record" is the
 * stored description of the previous deploy.
 */

import { fieldOf, listAt } from "../../../../lib/record.ts";
import { isSecretArgumentVariable } from "../../../compose/context.ts";
import { canonicalVariableName, coolifyGeneratorOf } from "../../../compose/coolify.ts";
import { decodedDataOf, keyReferenceOf, variablesOf } from "../../record/variables.ts";
import { containersOf, isKind, isTopLevelWorkload } from "../../record/workloads.ts";
import { type Comparison, hazard, type ServiceChange, serviceDisplayName } from "../comparison.ts";
import type { Hazard } from "../hazard.ts";

export function emptiedValueHazards(comparison: Comparison): Hazard[] {
  return [
    ...comparison.changes.flatMap((change) => emptiedVariableHazards(comparison, change)),
    ...emptiedSecretKeyHazards(comparison),
    ...dotEnvOverrideHazards(comparison),
  ];
}

function dotEnvOverrideHazards({ bundle: { replacedByDotEnv = [] } }: Comparison): Hazard[] {
  return replacedByDotEnv.map((name) =>
    hazard(
      "blank",
      [".env", name],
      `the saved value of the variable ${name} would be replaced by its value in .env`,
      `Set ${name} again, or upload the files with Edit on the project's page`,
    ),
  );
}

function emptiedSecretKeyHazards({ manifestsToApply, liveOf }: Comparison): Hazard[] {
  return manifestsToApply
    .filter((manifest) => isKind(manifest, "Secret"))
    .flatMap((manifest) => {
      const currentValues = decodedDataOf(liveOf(manifest)?.object ?? {});
      return [...decodedDataOf(manifest.object)]
        .filter(([key, value]) => value.trim() === "" && currentValues.get(key)?.trim())
        .map(([key]) =>
          hazard(
            "blank",
            ["secret", manifest.name, key],
            `the key ${key} of the Secret ${manifest.name} has a value, and would become empty`,
            "Set its value",
          ),
        );
    });
}

const envEntryOf = (container: unknown, name: string) =>
  listAt(container, "env").find((one) => fieldOf(one, "name") === name);

/** Whether `text` equals `whole` with one substring removed. */
function isShortenedVersionOf(text: string, whole: string): boolean {
  let commonPrefixLength = 0;
  while (commonPrefixLength < text.length && text[commonPrefixLength] === whole[commonPrefixLength])
    commonPrefixLength++;
  return text.length < whole.length && whole.endsWith(text.slice(commonPrefixLength));
}

function emptiedVariableHazards(
  { observed, bundle, manifestsToApply }: Comparison,
  { manifest, next, before }: ServiceChange,
): Hazard[] {
  const container = containersOf(manifest.object).find(({ name }) => name === next.name);
  if (before === undefined || container === undefined) return [];
  const service = serviceDisplayName(bundle, next);
  const oldContainer = observed.objects
    .filter((one) => isTopLevelWorkload(one) && one.name === before.workload && one.namespace === before.namespace)
    .flatMap(({ object }) => containersOf(object))
    .find(({ name }) => name === before.name);
  const currentValues = oldContainer && variablesOf(oldContainer, before.namespace, observed.objects);
  const newValues = variablesOf(container, next.namespace, [...manifestsToApply, ...observed.objects]);
  const hasValueByVariable = bundle.services.find(({ name }) => name === next.name)?.variables ?? {};
  const unsetVariables = Object.keys(hasValueByVariable).filter((name) => !hasValueByVariable[name]);
  // Find the variables that had a value in the previous deploy and are now unset. The record normally lists the
  // variables that had a value in `before.interpolated`. Without that list, there are two signs of a lost value:
  // - A variable has disappeared from the container (`lostVariables`).
  // - Another value has become shorter, because it contained the variable. This is checked below if `mayBeTruncated` is
  //   true.
  const lostVariables = unsetVariables.filter(
    (name) => before.interpolated?.includes(name) ?? (before.variables.includes(name) && !newValues.has(name)),
  );
  const mayBeTruncated = before.interpolated === undefined && unsetVariables.length > 0;
  // Skip a variable that reads the same Secret as before, because `emptiedSecretKeyHazards` reports its emptied key.
  const readsSameSecret = (name: string) => {
    const [a, b] = [oldContainer, container].map((one) => JSON.stringify(envEntryOf(one, name) ?? one?.envFrom));
    return a === b && /"secret(Key)?Ref"/.test(a ?? "") && !a?.includes('"configMapRef"');
  };
  const emptiedVariables = [...newValues].flatMap(([name, value]) => {
    if (value === undefined || !before.variables.includes(name) || readsSameSecret(name)) return [];
    // Wherry stores a value in a Secret if it contains an interpolated Compose variable. So a value that is read
    // through a key reference was probably interpolated.
    const isInterpolated = [oldContainer, container].some((one) => keyReferenceOf(envEntryOf(one, name)) !== undefined);
    return value === "" ||
      (mayBeTruncated && isInterpolated && isShortenedVersionOf(value, currentValues?.get(name) ?? ""))
      ? [name]
      : [];
  });
  // Detect user-set variables that would be replaced by a generated value. These need a separate check, because the new
  // value is not empty.
  const regeneratedVariables = Object.entries(bundle.generated ?? {}).flatMap(([name, generated]) => {
    const wasSet = (before.interpolated ?? before.variables).some(
      (one) => canonicalVariableName(one) === canonicalVariableName(name),
    );
    const isReplaced = ([key, value]: readonly [string, string | undefined]) =>
      value?.includes(generated) && currentValues?.get(key) && !currentValues.get(key)?.includes(generated);
    return (wasSet || coolifyGeneratorOf(name) !== undefined) && [...newValues].some(isReplaced) ? [name] : [];
  });
  // If the previous deploy stored no record, guess which variables came from an env_file. Count every variable that is
  // read from a Secret, except those that Wherry generated to hide a credential in a command argument.
  const mayBeFromEnvFile = (name: string) =>
    keyReferenceOf(envEntryOf(oldContainer, name)) !== undefined && !isSecretArgumentVariable(name);
  const previousEnvFileVariables =
    before.fromEnvFiles ?? (before.interpolated ? [] : before.variables.filter(mayBeFromEnvFile));
  const droppedFromEnvFiles =
    next.fromEnvFiles === undefined ? [] : previousEnvFileVariables.filter((name) => !newValues.has(name));
  return [
    ...droppedFromEnvFiles.map((name) =>
      hazard(
        "blank",
        [service, name],
        `${service} was deployed with a value for the variable ${name}, which is not in its env_file now`,
        `Add ${name} to the file`,
      ),
    ),
    ...regeneratedVariables.map((name) =>
      hazard(
        "blank",
        [service, name],
        `${service} would get a generated value for ${name} instead of the value that it has now`,
        `Set ${name} to the current value`,
      ),
    ),
    ...lostVariables.map((name) =>
      hazard(
        "blank",
        [service, name],
        `${service} was deployed with a value for the variable ${name}, which is now empty or not set`,
        `Set ${name} again`,
      ),
    ),
    // If any variable was lost, skip the values that are read through a key reference. They were probably interpolated
    // from the lost variable, which is already reported above.
    ...emptiedVariables
      .filter((name) => lostVariables.length === 0 || keyReferenceOf(envEntryOf(container, name)) === undefined)
      .map((name) =>
        hazard(
          "blank",
          [service, name],
          `the variable ${name} of ${service} has a value, and would ${newValues.get(name) === "" ? "become empty" : "lose a part of it"}`,
          unsetVariables.length > 0 ? `Set ${unsetVariables.join(", ")}` : "Set its value, or remove the variable",
        ),
      ),
  ];
}
