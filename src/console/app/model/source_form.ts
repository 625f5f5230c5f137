/**
 * The console's form for a Git source (a repository that the cluster deploys from), and its conversion to a request.
 */

import type { Credentials, NewSource, Source, SourceChange } from "../../../apps/sources/definition/source.ts";
import { settingsFormOf, settingsOfForm } from "./deploy/settings_form.ts";
import { typedValueOf } from "./deploy/variable_lines.ts";
import { editedFields } from "./edited_fields.ts";

export const emptyForm = {
  url: "",
  name: "",
  namespace: "",
  ref: "",
  path: "",
  interval: "60",
  profiles: "",
  variables: "",
  username: "",
  token: "",
  ca: "",
  sshKey: "",
  knownHosts: "",
  ...settingsFormOf({}),
  prune: false,
  autoRollback: true,
  rehearse: false,
  // Whether to also build the Compose services that have both `image` and `build`.
  buildsNamedImages: true,
  keepCredentials: false,
};
export type SourceForm = typeof emptyForm;

export function sourceFormValuesOf({ spec }: Source): SourceForm {
  const { url, ref, path, prune, autoRollback = false, buildsNamedImages = false } = spec;
  return {
    ...emptyForm,
    url,
    ref,
    path,
    prune,
    autoRollback,
    rehearse: spec.rehearse === true,
    buildsNamedImages,
    ...settingsFormOf(spec),
    interval: `${spec.intervalSeconds}`,
    profiles: spec.profiles.join(", "),
  };
}

/** The credentials that the URL's transport can use. */
export function credentialFieldsFor(url: string): readonly (keyof Credentials)[] {
  if (/^\s*(ssh:\/\/|[^/:]+@)/i.test(url)) return ["sshKey", "knownHosts"];
  if (/^\s*git:\/\//i.test(url)) return [];
  return /^\s*http:\/\//i.test(url) ? ["username", "token"] : ["username", "token", "ca"];
}

/**
 * Parses lines of `NAME=value`, as in a .env file but without substitution. A name with a trailing hyphen (`NAME-`)
 * yields null, which removes the variable.
 */
export function parseVariables(text: string): Record<string, string | null> {
  const lines = text.split("\n").map((line, index) => [line.trim(), index + 1] as const);
  return Object.fromEntries(
    lines
      .filter(([line]) => line !== "" && !line.startsWith("#"))
      .map(([line, number]) => {
        const [, name, value] = /^(?:export\s+)?([\w.-]+?)(?:\s*=\s*(.*)|-)$/.exec(line) ?? [];
        if (name === undefined) throw new Error(`Line ${number} of the variables is not NAME=value.`);
        if (value === undefined) return [name, null];
        return [name, typedValueOf(value)];
      }),
  );
}

/**
 * Converts the form to a source's settings. Empty credentials are omitted, so the stored ones are kept. Throws if the
 * variables are malformed.
 */
function settingsOf(form: SourceForm) {
  return {
    url: form.url.trim(),
    ref: form.ref.trim(),
    path: form.path.trim(),
    intervalSeconds: Number(form.interval),
    prune: form.prune,
    autoRollback: form.autoRollback,
    rehearse: form.rehearse,
    buildsNamedImages: form.buildsNamedImages,
    ...settingsOfForm(form),
    profiles: form.profiles.split(/[\s,]+/).filter((profile) => profile !== ""),
    variables: parseVariables(form.variables),
    credentials: Object.fromEntries(
      credentialFieldsFor(form.url).flatMap((key) => (form[key].trim() === "" ? [] : [[key, form[key]]])),
    ),
  };
}

/** Returns the edited fields, with null for each one that was removed. */
const editsOf = (before: object, after: object) =>
  editedFields(before, { ...Object.fromEntries(Object.keys(before).map((key) => [key, null])), ...after });

/**
 * Builds an update with only the fields that differ from `initial`, because another client may have changed the source
 * while the form was open.
 */
export function changedFieldsOf(form: SourceForm, initial: SourceForm): SourceChange {
  const before: Record<string, unknown> = settingsOfForm(initial);
  // Of a map, only the edited entries are sent, because the form lacks the hashes of saved passwords.
  const settings = Object.entries(editsOf(before, settingsOfForm(form))).map(([name, value]) => [
    name,
    typeof (value ?? before[name]) === "object" ? editsOf(Object(before[name]), Object(value)) : value,
  ]);
  const change: SourceChange = {
    ...editedFields(settingsOf(initial), settingsOf(form)),
    ...Object.fromEntries(settings),
  };
  return change.url === undefined ? change : { ...change, keepCredentials: form.keepCredentials };
}

/**
 * Builds the request that adds a source. The page has two inputs for variables:
 * - `form.variables` is a text box with NAME=value lines.
 * - `enteredValues` has one field for each variable that the repository's files use. A non-empty field overrides the
 *   text box.
 */
export function newSourceOf(
  form: SourceForm,
  defaultNamespace: string | undefined,
  enteredValues: Readonly<Record<string, string>> = {},
): NewSource {
  const name = form.name.trim() || undefined;
  const namespace = form.namespace.trim() || undefined;
  const settings = settingsOf(form);
  const variables = {
    ...settings.variables,
    ...Object.fromEntries(Object.entries(enteredValues).filter(([, text]) => text)),
  };
  // An app that the source takes over keeps its rehearsals.
  return { ...settings, rehearse: form.rehearse || undefined, variables, name, namespace, defaultNamespace };
}
