/** Gives an app's objects a password without showing it in a workload, which viewers can read. Pure. */

import { isDeepStrictEqual } from "node:util";
import { type AnyObject, anyObject } from "../../../client/rest/object.ts";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import { composeEnvironmentLabel, composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { secretArgumentPrefix } from "../../compose/service/context.ts";
import type { PasswordEntry } from "./history.ts";
import { withPassword } from "./objects.ts";

type Fields = Record<string, unknown>;

/**
 * Replaces the entry's passwords, and moves each text of a workload that this changes into its service's Secret, in the
 * form that the conversion uses. Returns the objects in the same order, followed by any Secrets that were missing.
 */
export function withHiddenPassword(objects: readonly AnyObject[], entry: PasswordEntry, password: string): AnyObject[] {
  const result = objects.map((one) => structuredClone(withPassword(one, entry, password)));
  for (const [index, original] of objects.entries()) {
    const oldContainers = containersIn(original);
    for (const [at, container] of containersIn(result[index]).entries()) {
      const old = oldContainers[at];
      if (!isDeepStrictEqual(old, container)) moveChanges(old, container, secretOf(container, original, result));
    }
  }
  return result;
}

function containersIn(parent: unknown): Fields[] {
  if (!isRecord(parent)) return [];
  return Object.entries(parent).flatMap(([key, value]) =>
    /^(containers|initContainers)$/.test(key) && Array.isArray(value) ? value.filter(isRecord) : containersIn(value),
  );
}

const referenceOf = (variable: unknown, field: string) => fieldOf(variable, "valueFrom", "secretKeyRef", field);

/** Returns the Secret with the container's variables. If there is none, it is added to `objects`. */
function secretOf(container: Fields, { metadata }: AnyObject, objects: AnyObject[]): AnyObject {
  const service = String(container.name);
  const name = `${service}-env-password`;
  const names = [name, ...listAt(container, "env").map((one) => referenceOf(one, "name"))];
  const existing = objects.find(
    (one) => one.metadata?.labels?.[composeEnvironmentLabel] === service && names.includes(one.metadata.name),
  );
  if (existing !== undefined) return existing;
  const labels = { [composeProjectLabel]: metadata?.labels?.[composeProjectLabel], [composeEnvironmentLabel]: service };
  const secretMetadata = { name, ...(metadata?.namespace && { namespace: metadata.namespace }), labels };
  const secret = anyObject({ apiVersion: "v1", kind: "Secret", metadata: secretMetadata, type: "Opaque", data: {} });
  objects.push(secret);
  return secret;
}

/** The reverse of `escapeVariableReferences`, because a Secret's values are not expanded. */
const unescaped = (text: unknown) => String(text).replaceAll("$$", () => "$");

function shellLineOf(command: readonly unknown[]): string {
  const words = command.map(unescaped);
  if (words.length === 3 && words[0] === "/bin/sh" && words[1] === "-c") return words[2] ?? "";
  return words.map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(" ");
}

/** Changes `container` and `secret` in place. */
function moveChanges(old: unknown, container: Fields, secret: AnyObject): void {
  const data: Fields = Object.assign({}, secret.data);
  const env = [...listAt(container, "env")];

  /** A scheduled command shares its service's Secret, so a key may have another value already. */
  const store = (text: string, preferredKey?: string): string => {
    const encoded = Buffer.from(text).toString("base64");
    let key = preferredKey ?? `${secretArgumentPrefix}1`;
    for (let number = 1; (data[key] ?? encoded) !== encoded; number++) key = `${secretArgumentPrefix}${number}`;
    data[key] = encoded;
    return key;
  };
  const variable = (name: string, key: string) => ({
    name,
    valueFrom: { secretKeyRef: { name: secret.metadata?.name, key } },
  });
  const addVariable = (text: string): string => {
    const key = store(text);
    if (!env.some((one) => fieldOf(one, "name") === key)) env.push(variable(key, key));
    return key;
  };

  for (const [at, before] of listAt(old, "env").entries()) {
    const name = String(fieldOf(before, "name"));
    const value = fieldOf(env[at], "value");
    if (value === fieldOf(before, "value")) continue;
    env[at] = variable(name, store(unescaped(value), /^[A-Za-z_][\w.-]{0,200}$/.test(name) ? name : `${at}`));
  }
  for (const field of ["command", "args"].filter((one) => one in container))
    container[field] = listAt(container, field).map((text, at) =>
      text === listAt(old, field)[at] ? text : `$(${addVariable(unescaped(text))})`,
    );
  const probes = [["readinessProbe"], ["startupProbe"], ["livenessProbe"]];
  for (const path of [...probes, ["lifecycle", "postStart"], ["lifecycle", "preStop"]]) {
    const exec = fieldOf(container, ...path, "exec");
    if (!isRecord(exec) || isDeepStrictEqual(exec, fieldOf(old, ...path, "exec"))) continue;
    // Kubernetes does not expand a Secret's variables in a probe or a hook, so a shell has to.
    const name = addVariable(shellLineOf(listAt(exec, "command")));
    Object.assign(exec, { command: ["/bin/sh", "-c", `eval "$${name}"`] });
  }
  container.env = env;

  // The Secret's name is a digest of its values in the order of the container's variables.
  const keys = env.map((one) => String(referenceOf(one, "key"))).filter((key) => key in data);
  Object.assign(secret, { data: { ...Object.fromEntries(keys.map((key) => [key, data[key]])), ...data } });
}
