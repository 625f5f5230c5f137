/**
 * Detects values that a deploy would lose by accident. A variable is lost if the files still use it and it no longer
 * has a value, or if its whole `env_file` is missing. Any other change to a variable is an ordinary edit.
 */

import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import { canonicalVariableName, coolifyGeneratorOf } from "../../compose/project/coolify.ts";
import { frameworkKeys } from "../../compose/source_code/frameworks.ts";
import { envOf } from "../../model/objects/fields.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import { containersOf, isKind, isTopLevelWorkload } from "../../model/objects/workloads.ts";
import { decodedDataOf, keyReferenceOf, variablesOf } from "../../model/record/variables.ts";
import { type Comparison, hazard, type ServiceChange } from "../facts/comparison.ts";
import { isReleaseCommand } from "../facts/release_command.ts";
import { databasePasswordHazards } from "./database_passwords.ts";
import { frameworkValueHazards } from "./framework_values.ts";

interface LostVariable {
  readonly service: string;
  readonly name: string;
  /** The missing files that may have set it. */
  readonly envFiles?: readonly string[];
  /** True if a generated value would replace it. */
  readonly isGenerated?: boolean;
}

export function emptiedValueHazards(comparison: Comparison): Hazard[] {
  if (comparison.options.undoesFailedRelease) return emptiedSecretKeyHazards(comparison);
  const ofFramework = frameworkValueHazards(comparison);
  // A key has a question of its own, whose advice names the variable that the app reads.
  const askedKeys = frameworkKeys
    .filter(({ name }) => ofFramework.some(({ id }) => id.endsWith(`:${name}`)))
    .flatMap(({ name, generated }) => [name, generated]);
  // A release command has its service's variables, and its last run may be older than a rollback.
  const lost = comparison.changes
    .filter(({ manifest }) => !isReleaseCommand(manifest.object))
    .flatMap((change) => lostVariables(comparison, change))
    .filter(({ name }) => !askedKeys.includes(name));
  // One answer covers all of them, because they usually have one cause. Each can also be confirmed by its own ID.
  const confirmed = lost.filter((one) => comparison.options.allow?.includes(lostVariablesHazard([one]).id));
  const groups = [...confirmed.map((one) => [one]), lost.filter((one) => !confirmed.includes(one))];
  return [
    ...groups.filter((group) => group.length > 0).map(lostVariablesHazard),
    ...emptiedSecretKeyHazards(comparison),
    ...dotEnvOverrideHazards(comparison),
    ...ofFramework,
    // A lost variable of the database is the likely cause of its new password.
    ...databasePasswordHazards(
      comparison,
      lost.map(({ service }) => service),
    ),
  ];
}

function lostVariablesHazard(lost: readonly LostVariable[]): Hazard {
  const unique = (pick: (one: LostVariable) => string | readonly string[]) => [...new Set(lost.flatMap(pick))];
  const services = unique((one) => one.service);
  const names = unique((one) => one.name);
  const envFiles = unique((one) => one.envFiles ?? []).join(", ");
  const list = names.join(", ");
  const digest = bytesToHex(sha256(new TextEncoder().encode(list))).slice(0, 6);
  const subject = names.length > 3 ? `${names.length}-variables-${digest}` : names.join("+");
  const id = services.length === 1 ? [...services, subject] : [subject];
  if (lost.every(({ isGenerated }) => isGenerated)) {
    const message = `${services.join(", ")} would get a generated value for ${list} instead of the value that it has now`;
    return hazard("blank", id, message, `Set ${list} to the current value`);
  }
  const [values, are] = names.length === 1 ? ["a value for the variable", "is"] : ["values for the variables", "are"];
  const message = `${services.join(", ")} ${services.length === 1 ? "was" : "were"} deployed with ${values} ${list}, which ${are} now empty or not set`;
  return envFiles === ""
    ? hazard("blank", id, message, `Set ${names.length === 1 ? list : "them"} again`)
    : hazard("blank", id, `${message}, because ${envFiles} is missing`, `Restore ${envFiles}`);
}

function dotEnvOverrideHazards({ bundle: { replacedByDotEnv = [] } }: Comparison): Hazard[] {
  return replacedByDotEnv.map((name) =>
    hazard(
      "blank",
      [".env", name],
      `the saved value of the variable ${name} would be replaced by its value in .env`,
      `Set ${name} again, or upload the files with Edit files under the app's Settings`,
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

const envEntryOf = (container: unknown, name: string) => envOf(container).find((one) => one.name === name);

/** Whether `text` equals `whole` with one substring removed. */
function isShortenedVersionOf(text: string, whole: string): boolean {
  let commonPrefixLength = 0;
  while (commonPrefixLength < text.length && text[commonPrefixLength] === whole[commonPrefixLength])
    commonPrefixLength++;
  return text.length < whole.length && whole.endsWith(text.slice(commonPrefixLength));
}

function lostVariables(
  { observed, bundle, manifestsToApply }: Comparison,
  { manifest, next, before }: ServiceChange,
): LostVariable[] {
  const container = containersOf(manifest.object).find(({ name }) => name === next.name);
  const used = bundle.services.find(({ name }) => name === next.name)?.variables;
  // A rollback is meant to restore its release's variables, and a note names those that change.
  if (bundle.copyOf === "release") return [];
  if (before === undefined || container === undefined || used === undefined) return [];
  const oldContainer = observed.objects
    .filter((one) => isTopLevelWorkload(one) && one.name === before.workload && one.namespace === before.namespace)
    .flatMap(({ object }) => containersOf(object))
    .find(({ name }) => name === before.name);
  const oldValues = oldContainer && variablesOf(oldContainer, before.namespace, observed.objects);
  const newValues = variablesOf(container, next.namespace, [...manifestsToApply, ...observed.objects]);
  const { interpolated, defaulted } = before;
  // A record of a version before 0.2.0 does not tell values from defaults, so a default counts as a value then. Going
  // back to a default is an ordinary edit, unless it moves a published port.
  const movesPorts = before.ports.length > 0 && before.ports.join() !== next.ports.join();
  const hasLostToDefault = (name: string) => movesPorts && next.defaulted?.includes(name);
  const unset = Object.keys(used).filter((name) => !used[name] || (defaulted && hasLostToDefault(name)));
  // Without a record, a variable that is read from a Secret was probably interpolated, or came from an env_file.
  const guessed = interpolated ? [] : before.variables.filter((name) => keyReferenceOf(envEntryOf(oldContainer, name)));
  const fromEnvFiles = next.fromEnvFiles === undefined ? [] : (before.fromEnvFiles ?? guessed);
  const envFiles = next.missingEnvFiles?.filter((file) => !before.missingEnvFiles?.includes(file)) ?? [];
  const isDropped = (name: string) => bundle.isDockerfileApp && oldValues?.get(name) && !newValues.has(name);
  const emptied = [
    ...unset.filter((name) => isDropped(name) || (interpolated?.includes(name) && !defaulted?.includes(name))),
    ...fromEnvFiles.filter((name) => newValues.get(name) === ""),
    ...guessed.filter(
      (name) =>
        (newValues.has(name) ? unset.length > 0 : unset.includes(name)) &&
        isShortenedVersionOf(newValues.get(name) ?? "", oldValues?.get(name) ?? ""),
    ),
  ];
  const regenerated = Object.entries(bundle.generated ?? {}).flatMap(([name, generated]) => {
    const wasSet = (interpolated ?? before.variables).some(
      (one) => canonicalVariableName(one) === canonicalVariableName(name),
    );
    const isReplaced = ([key, value]: readonly [string, string | undefined]) =>
      value?.includes(generated) && oldValues?.get(key) && !oldValues.get(key)?.includes(generated);
    return (wasSet || coolifyGeneratorOf(name) !== undefined) && [...newValues].some(isReplaced) ? [name] : [];
  });
  const service = next.name;
  return [
    ...fromEnvFiles.flatMap((name) => (envFiles.length > 0 && !newValues.has(name) ? { service, name, envFiles } : [])),
    ...emptied.map((name) => ({ service, name })),
    ...regenerated.map((name) => ({ service, name, isGenerated: true })),
  ];
}
