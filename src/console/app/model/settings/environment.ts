/**
 * Lists a container's environment variables, and plans the changes for editing them.
 *
 * A value from a Secret or a ConfigMap is never changed in place. The new value goes into a new object, so that the
 * pods are replaced, a rollback restores the old value, and other apps are not affected. An edit never switches a
 * variable between `value` and `valueFrom`, because a later `apply` could not merge the two. The functions here are
 * pure.
 */
import { composeEnvironmentLabel, composeProjectLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import { environmentOwnerLabel, labelValueOf } from "../../../../wherry_api/deploy/values_label.ts";
import {
  type ConfigKind,
  type ConfigObject,
  type ConfigRef,
  decodeValue,
  encodeValue,
  isValidKey,
  storedValue,
} from "./entries.ts";
import { type Container, containersPatch, EditConflict, type Patch, type Workload } from "./workload.ts";

type EnvVar = NonNullable<Container["env"]>[number];

export interface Variable {
  readonly name: string;
  /**
   * Where the value comes from. "plain" is a literal value, and "expanded" contains references such as $(NAME).
   * "computed" is set by the kubelet, as with the downward API, and cannot be edited.
   */
  readonly kind: "plain" | "expanded" | "computed" | ConfigKind;
  /** The variable's value. Undefined if it is unreadable, missing or binary. */
  readonly value: string | undefined;
  readonly source?: ConfigRef;
  /**
   * The variable's entry in `env`. Undefined for a variable from `envFrom`, which can be overridden but not removed.
   */
  readonly entry?: EnvVar | undefined;
  /**
   * Set if this `env` variable hides an `envFrom` variable of the same name. Refers to the Secret or ConfigMap that the
   * hidden variable comes from.
   */
  readonly overriddenSource?: ConfigRef | undefined;
}

export interface VariableEdit extends Pick<Variable, "name" | "kind" | "entry"> {
  readonly container: string;
  /** The new value, or undefined to remove the variable. */
  readonly value: string | undefined;
  /** True if the container has no variable of this name yet, in either `env` or `envFrom`. */
  readonly isNew: boolean;
}

function referenceOf({ valueFrom }: EnvVar) {
  const secret = valueFrom?.secretKeyRef;
  const configMap = valueFrom?.configMapKeyRef;
  const reference = secret ?? configMap;
  return (
    reference && ({ kind: secret ? "Secret" : "ConfigMap", name: reference.name ?? "", key: reference.key } as const)
  );
}

function envFromSourcesOf({ envFrom = [] }: Container) {
  return envFrom.map(({ secretRef, configMapRef, prefix = "" }) => {
    const source: ConfigRef = {
      kind: secretRef ? "Secret" : "ConfigMap",
      name: (secretRef ?? configMapRef)?.name ?? "",
    };
    return { source, prefix };
  });
}

export function sourcesOf(container: Container): ConfigRef[] {
  const referenced = (container.env ?? []).flatMap((entry) => referenceOf(entry) ?? []);
  return [
    ...envFromSourcesOf(container).map(({ source }) => source),
    ...referenced.map(({ kind, name }) => ({ kind, name })),
  ];
}

/** The container's effective variables: `env` overrides `envFrom`, and a later entry overrides an earlier one. */
export function variablesOf(
  container: Container,
  configObjectOf: (source: ConfigRef) => ConfigObject | undefined,
): Variable[] {
  const envFromVariables = envFromSourcesOf(container).flatMap(({ source, prefix }) =>
    Object.entries(configObjectOf(source)?.data ?? {}).map(
      ([key, stored]): Variable => ({
        name: prefix + key,
        kind: source.kind,
        value: decodeValue(source.kind, stored),
        source,
      }),
    ),
  );
  const envVariables = (container.env ?? []).map((entry): Variable => {
    const { name, value = "", valueFrom } = entry;
    const reference = referenceOf(entry);
    if (reference !== undefined) {
      const source = { kind: reference.kind, name: reference.name };
      const configObject = configObjectOf(source);
      const stored = configObject && storedValue(configObject, reference.key);
      return { name, kind: source.kind, value: stored && decodeValue(source.kind, stored), source, entry };
    }
    if (valueFrom !== undefined)
      return {
        name,
        kind: "computed",
        value: valueFrom.fieldRef?.fieldPath ?? valueFrom.resourceFieldRef?.resource,
        entry,
      };
    if (value.replaceAll("$$", "").includes("$(")) return { name, kind: "expanded", value, entry };
    return { name, kind: "plain", value: value.replaceAll("$$", "$"), entry };
  });
  const variablesWithOverrides = envVariables.map((variable) => {
    const overriddenSource = envFromVariables.findLast(({ name }) => name === variable.name)?.source;
    return overriddenSource ? { ...variable, overriddenSource } : variable;
  });
  const byName = new Map([...envFromVariables, ...variablesWithOverrides].map((variable) => [variable.name, variable]));
  return [...byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

export const isVariableName = (name: string) => /^[!-<>-~]+$/.test(name);

export const looksSecret = (name: string, value: string) =>
  /PASS|SECRET|TOKEN|KEY|CREDENTIAL|DSN|SALT|(^|_)PWD?($|_)/i.test(name) || /:\/\/[^/@\s]*:[^/@\s]+@/.test(value);

export interface EnvironmentPlan {
  /** The objects to create before the patch is applied. */
  readonly objects: readonly { readonly kind: ConfigKind; readonly metadata: { readonly name: string } }[];
  /** Builds the workload's patch from its latest version. Throws EditConflict. */
  patch(latest: Workload): Patch;
}

/**
 * Plans the edits. `suffix` makes the names of the new objects unique. Pass a random suffix rather than a hash of the
 * values, because anyone who can see the name could test password guesses against that hash.
 */
export function planEnvironment(
  app: { readonly name: string; readonly labels: Readonly<Record<string, string>> },
  edits: readonly VariableEdit[],
  suffix: string,
): EnvironmentPlan {
  const name = `${labelValueOf(app.name)}-env-${suffix}`;
  const project = app.labels[composeProjectLabel];
  // For a Compose app, add the Compose labels too. A later `compose up` then deletes the Secret when it is no longer
  // used by any revision of the workload.
  const labels = {
    [environmentOwnerLabel]: labelValueOf(app.name),
    ...(project === undefined ? {} : { [composeProjectLabel]: project, [composeEnvironmentLabel]: app.name }),
  };
  const dataKeyOf = (edit: VariableEdit) => {
    const isUnique = edits.every((other) => other === edit || other.name !== edit.name);
    return isUnique && isValidKey(edit.name) && !/^\d/.test(edit.name) ? edit.name : `${edits.indexOf(edit)}`;
  };
  const objects = (["Secret", "ConfigMap"] as const).flatMap((kind) => {
    const data = edits.flatMap((edit) =>
      edit.kind === kind && edit.value !== undefined ? [[dataKeyOf(edit), encodeValue(kind, edit.value)]] : [],
    );
    return data.length === 0
      ? []
      : [{ apiVersion: "v1", kind, metadata: { name, labels }, data: Object.fromEntries(data) }];
  });
  const entriesOf = (edit: VariableEdit): EnvVar[] => {
    if (edit.value === undefined) return [];
    const reference = { name, key: dataKeyOf(edit) };
    if (edit.kind === "Secret") return [{ name: edit.name, valueFrom: { secretKeyRef: reference } }];
    if (edit.kind === "ConfigMap") return [{ name: edit.name, valueFrom: { configMapKeyRef: reference } }];
    // Escape plain values, because Kubernetes expands $(NAME) and reads "$$" as "$".
    return [{ name: edit.name, value: edit.kind === "plain" ? edit.value.replace(/\$(?=[$(])/g, "$$$$") : edit.value }];
  };
  const applyEdits = (container: Container) => {
    const containerEdits = edits.filter((edit) => edit.container === container.name);
    const { env = [] } = container;
    const currentEntryOf = (edit: VariableEdit) => env.findLast((entry) => entry.name === edit.name);
    const conflicts = containerEdits.filter(
      (edit) => JSON.stringify(currentEntryOf(edit)) !== JSON.stringify(edit.entry),
    );
    if (conflicts.length > 0) throw new EditConflict(conflicts.map((edit) => edit.name));
    const editsWithoutEntry = containerEdits.filter((edit) => !edit.entry);
    const envFromOverrides = editsWithoutEntry.filter((edit) => !edit.isNew).flatMap(entriesOf);
    const newEntries = editsWithoutEntry.filter((edit) => edit.isNew).flatMap(entriesOf);
    const existingEntries = env.flatMap((entry) => {
      const edit = containerEdits.find((one) => one.name === entry.name);
      return edit === undefined ? [entry] : entry === currentEntryOf(edit) ? entriesOf(edit) : [];
    });
    // Put the entries that override `envFrom` variables first. Existing entries may refer to these variables as
    // $(NAME), and such a reference sees only the entries before it.
    return { ...container, env: [...envFromOverrides, ...existingEntries, ...newEntries] };
  };
  const containers = edits.map(({ container }) => container);
  return { objects, patch: (latest) => containersPatch(latest, containers, applyEdits) };
}
