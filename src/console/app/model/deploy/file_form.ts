/**
 * The state of the console's form for deploying files, and its conversion to a deploy request. The functions here are
 * pure.
 */

import type { Preview } from "../../../../apps/check/preview.ts";
import type { DeployRequest, Inspection, RequestFile } from "../../../../apps/deploy/protocol/protocol.ts";
import type { FieldChange } from "../../../../apps/model/objects/field_diff.ts";
import { savedSettingsSecretName } from "../../../../apps/model/record/secret_names.ts";
import { stoppedKey } from "../../../../wherry_api/deploy/compose_label.ts";
import { withEdits } from "../edited_fields.ts";
import { type SettingsForm, settingsFormOf, settingsOfForm, withSettingEdits } from "./settings_form.ts";

export interface FileForm extends SettingsForm {
  /**
   * The files to deploy. The file with an empty path holds pasted text, and is named compose.yaml, manifest.yaml or
   * Dockerfile, depending on its contents.
   */
  readonly files: readonly RequestFile[];
  readonly variables: Readonly<Record<string, string>>;
  /** The variables that were saved with an empty value. Any other empty field stands for an unset variable. */
  readonly emptyVariables?: readonly string[];
  readonly name: string;
  readonly namespace: string;
  /** The Compose profiles, separated by commas or spaces. */
  readonly profiles: string;
  /** Whether to also build the services that have both `image` and `build`. */
  readonly buildsNamedImages: boolean;
  /** Whether to delete objects that are no longer in the files. This option applies to one deploy and is not saved. */
  readonly prune: boolean;
  /** Whether to run every build step again. It is not saved either. */
  readonly noCache: boolean;
  readonly pull?: boolean | undefined;
  readonly skipRehearsal?: boolean | undefined;
  /** Undefined keeps the setting that the app has. */
  readonly rehearse?: boolean | undefined;
  /** Set if the form edits an app's saved files. */
  readonly saved?: DeployRequest["saved"];
  /** The saved files that are deployed, if the others are only mounted or included. */
  readonly paths?: DeployRequest["paths"];
}

export const emptyFileForm: FileForm = {
  files: [{ path: "", text: "" }],
  variables: {},
  name: "",
  namespace: "",
  profiles: "",
  ...settingsFormOf({}),
  buildsNamedImages: false,
  prune: false,
  noCache: false,
};

const pastedManifestName = "manifest.yaml";

export function fileName({ path, text = "" }: RequestFile): string {
  if (path) return path;
  if (/^services:/m.test(text)) return "compose.yaml";
  if (/^FROM\s/im.test(text.trimStart())) return "Dockerfile";
  return /^\W*(apiVersion|kind)["']?\s*:/m.test(text) ? pastedManifestName : "compose.yaml";
}

export const baseName = (path: string) => path.slice(path.lastIndexOf("/") + 1);

const isBlank = ({ path, text = "" }: RequestFile) => path === "" && text.trim() === "";

/**
 * Converts an upload, keeping its exact bytes, including a byte order mark and CRLF. A browser cannot see a file's
 * mode, so a file that starts with "#!" is marked executable.
 */
export function toRequestFile(path: string, bytes: Uint8Array): RequestFile {
  const isExecutable = bytes[0] === 0x23 && bytes[1] === 0x21;
  try {
    if (!bytes.includes(0))
      return { path, text: new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes), isExecutable };
  } catch {
    // The file is not UTF-8.
  }
  return { path, base64: btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join("")), isExecutable };
}

/** Returns `files` plus `added`. An added file replaces an existing file with the same name. */
export function withFiles(files: readonly RequestFile[], added: readonly RequestFile[]): RequestFile[] {
  const all = [...files.filter((file) => !isBlank(file)), ...added];
  return [...new Map(all.map((file) => [fileName(file), file])).values()];
}

/**
 * Builds the deploy request, or returns undefined if there are no files. If `usedVariables` is given, unused variables
 * are omitted.
 *
 * Variables from the previous deploy (`savedVariables`) are kept even if they are unused. For example, removing a
 * database service leaves its volume behind, and the variable may be the only copy of the database's password.
 */
export function requestOf(
  form: FileForm,
  usedVariables?: Inspection["variables"],
  savedVariables: FileForm["variables"] = {},
): DeployRequest | undefined {
  const files = form.files.filter((file) => !isBlank(file)).map((file) => ({ ...file, path: fileName(file) }));
  if (files.length === 0) return undefined;
  const shouldKeep = (name: string) =>
    Object.hasOwn(savedVariables, name) || (usedVariables?.some((one) => one.name === name) ?? true);
  const paths = files.map(({ path }) => path);
  // Manifests are selected again, so that an added one is deployed.
  const keepsPaths = form.paths?.every((path) =>
    files.some((file) => file.path === path && !/^\W*(apiVersion|kind)["']?\s*:/m.test(file.text ?? "")),
  );
  return {
    files,
    // List the files to deploy in `paths`. Otherwise the server would choose them itself: it prefers a Compose file,
    // and skips a malformed manifest instead of reporting the error.
    ...(paths.includes(pastedManifestName) ? { paths: paths.filter((path) => /\.(ya?ml|json)$/.test(path)) } : {}),
    ...(paths.length === 1 ? { paths } : {}),
    ...(keepsPaths ? { paths: form.paths } : {}),
    ...(form.saved ? { saved: form.saved } : {}),
    ...(form.noCache ? { noCache: true } : {}),
    variables: Object.fromEntries(
      Object.entries(form.variables).filter(
        ([name, value]) => (value || form.emptyVariables?.includes(name)) && shouldKeep(name),
      ),
    ),
    profiles: form.profiles.split(/[\s,]+/).filter(Boolean),
    name: form.name.trim(),
    namespace: form.namespace.trim(),
    ...settingsOfForm(form),
    ...(form.buildsNamedImages ? { buildsNamedImages: true } : {}),
    ...(form.rehearse === undefined ? {} : { rehearse: form.rehearse }),
    ...(form.pull ? { pull: true } : {}),
    ...(form.skipRehearsal ? { skipRehearsal: true } : {}),
    ...(form.prune ? { prune: true } : {}),
  };
}

const undoesStop = ({ path, before }: FieldChange) =>
  path.endsWith(stoppedKey) || ["spec.replicas=0", "spec.suspend=true"].includes(`${path}=${before}`);

/**
 * Whether a redeploy would revert edits that were made directly in the cluster. Pass a preview of the previous deploy's
 * unmodified files. If that preview changes an existing object, the object must have been edited since. The
 * saved settings do not count, because nothing runs from them. Nor does a stop, because the preview says "starts".
 */
export const revertsChanges = (preview: Pick<Preview, "changes"> | undefined): boolean =>
  preview?.changes.some(
    ({ action, fields, object }) =>
      action !== "create" && !fields.every(undoesStop) && !object.name.startsWith(savedSettingsSecretName("")),
  ) === true;

export function formOf(request: DeployRequest): FileForm {
  const { files, variables = {}, name = "", namespace = "", profiles = [], buildsNamedImages = false } = request;
  const settings = { name, namespace, profiles: profiles.join(", "), buildsNamedImages, ...settingsFormOf(request) };
  const { saved, paths, rehearse } = request;
  const emptyVariables = Object.keys(variables).filter((name) => variables[name] === "");
  return { files, variables, emptyVariables, ...settings, saved, paths, rehearse, prune: false, noCache: false };
}

/**
 * Applies the user's edits to `latest`, the most recently deployed version of the form. `base` is the form as the user
 * loaded it, and `form` is the form after the edits. Throws if an edited file has a conflicting change in `latest`.
 */
export function rebaseForm(form: FileForm, base: FileForm, latest: FileForm): FileForm {
  if (JSON.stringify(base) === JSON.stringify(latest)) return form;
  const paths = new Set([...form.files, ...latest.files].map(fileName));
  const files = [...paths].flatMap((path) => {
    const versions = [form, base, latest].map((one) => one.files.find((file) => fileName(file) === path));
    const [editedContent, baseContent, latestContent] = versions.map((file) => file?.text ?? file?.base64);
    if (editedContent !== baseContent && latestContent !== baseContent && editedContent !== latestContent)
      throw new Error(
        `Another deployment changed ${path} while you were editing it. Copy your changes, and reload the page.`,
      );
    return versions[editedContent === baseContent ? 2 : 0] ?? [];
  });
  const variables = withEdits(latest.variables, base.variables, form.variables);
  return { ...withEdits(latest, base, form), ...withSettingEdits(latest, base, form), files, variables };
}

/** A saved variable overrides .env. If the user has edited it only in .env, that edit replaces the saved value. */
export function withDotEnvEdits(form: FileForm, base: FileForm): FileForm {
  const linesOf = ({ files }: FileForm, name: string) =>
    files
      .flatMap(({ path, text = "" }) => (baseName(path) === ".env" ? text.split(/\r?\n/) : []))
      .filter((line) => /^\s*(?:export\s+)?([\w.-]+)/.exec(line)?.[1] === name)
      .join();
  const isReplaced = (name: string) =>
    form.variables[name] === base.variables[name] && ![linesOf(base, name), ""].includes(linesOf(form, name));
  return {
    ...form,
    variables: Object.fromEntries(Object.entries(form.variables).filter(([name]) => !isReplaced(name))),
  };
}

export interface TextPosition {
  /** The file's index in the form's list of files. */
  readonly index: number;
  readonly line: number;
  /** The line's start and end offsets. They assume LF line endings, which a textarea always uses. */
  readonly from: number;
  readonly to: number;
}

/** The line that a message such as "compose.yaml, line 3: ..." refers to. */
export function positionOf(files: readonly RequestFile[], message: string): TextPosition | undefined {
  const index = files.findIndex((file) =>
    [",", ":", " "].some((separator) => message.startsWith(fileName(file) + separator)),
  );
  const line = Number(/\bline (\d+)/.exec(message)?.[1]);
  const lines = files[index]?.text?.split(/\r\n?|\n/) ?? [];
  const text = lines[line - 1];
  if (text === undefined) return undefined;
  const from = lines.slice(0, line - 1).reduce((sum, { length }) => sum + length + 1, 0);
  return { index, line, from, to: from + text.length };
}
