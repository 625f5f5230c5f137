import { Command, Option } from "@commander-js/extra-typings";
import { patchType, threeWayPatch } from "../../../apps/model/patch/three_way_patch.ts";
import { query, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, withoutManagedFields } from "../../../client/rest/object.ts";
import { sameValue } from "../../../kinds/machinery/equality.ts";
import { qualifiedResource, StatusError } from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import { parseYamlDocuments } from "../../../lib/yaml/documents.ts";
import { goYaml } from "../../../lib/yaml/go_yaml.ts";
import type { Cli } from "../../cli.ts";
import { ExitError } from "../../errors.ts";
import { collect, kustomizeOption, validateOption } from "../../flags.ts";
import { type SelectedObject, selectObjects } from "../../objects/selection.ts";
import { printChange } from "../../output/formats.ts";

const editorHeader = `# Please edit the object below. Lines beginning with a '#' will be ignored,
# and an empty file will abort the edit. If an error occurs while saving this file will be
# reopened with the relevant failures.
#
`;

export function define(cli: Cli) {
  return new Command()
    .description("Edit objects in KUBE_EDITOR, EDITOR or vi (Notepad on Windows), in that order of preference")
    .argument("[target...]", "TYPE NAME... or TYPE/NAME...")
    .option("-f, --filename <file>", "Select the objects listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("--subresource <name>", "Edit this subresource: status or scale")
    .addOption(
      new Option("--field-manager <name>", "Field manager that owns the changed fields").default("kubectl-edit"),
    )
    .addOption(validateOption)
    .addHelpText("after", "\nExample:\n  wherry edit deployment/web")
    .action(async (args, flags) => {
      for (const target of await selectObjects(cli, args, "edit", flags))
        await editObject(cli, target, {
          subresourcePath: flags.subresource === undefined ? [] : [flags.subresource],
          writeParams: { fieldManager: flags.fieldManager, fieldValidation: flags.validate ?? "Strict" },
        });
    });
}

interface EditOptions {
  readonly subresourcePath: readonly string[];
  readonly writeParams: Readonly<Record<string, string>>;
}

/** Reopens the editor until the server accepts the result or the user leaves the text unchanged. */
async function editObject(
  cli: Cli,
  { kind, namespace, name }: SelectedObject,
  { subresourcePath, writeParams }: EditOptions,
): Promise<void> {
  const { api } = await cli.session();
  const { KUBE_EDITOR, EDITOR } = cli.env.environment;
  const editor = KUBE_EDITOR || EDITOR || (cli.env.platform === "win32" ? "notepad" : "vi");
  const path = resourcePath(kind, namespace, name, ...subresourcePath);
  const original = withoutManagedFields(anyObject(await api.json({ method: "GET", path })));
  let text = goYaml(original);
  let failure: string | undefined;
  for (;;) {
    const failureComment = failure === undefined ? "" : `${failure.replace(/^/gm, "# ")}\n#\n`;
    const editedFile = await cli.env.editor.edit(editor, editorHeader + failureComment + text);
    const content = editedFile.text.replace(/^#.*\n?/gm, "");
    const abort = async (message: string): Promise<never> => {
      await cli.warn(`A copy of your changes has been stored to "${editedFile.path}"\nerror: ${message}`);
      throw new ExitError(1);
    };
    if (content === text && failure !== undefined) return abort("Edit cancelled, no valid changes were saved.");
    if (content === text || content.trim() === "") {
      await editedFile.remove();
      return cli.warn(`Edit cancelled, ${content === text ? "no changes made" : "saved file was empty"}.`);
    }
    text = content;
    const [document] = await parseYamlDocuments(content);
    if (document === undefined || "problem" in document || !isRecord(document.value)) {
      const problem = document !== undefined && "problem" in document ? document.problem : "it is not an object";
      failure = `The edited file had a syntax error: ${problem}`;
      await cli.warn(`error: ${failure}`);
      await editedFile.remove();
      continue;
    }
    const desired = anyObject(document.value);
    if (!sameValue(identifyingFields(desired), identifyingFields(original)))
      return abort("At least one of apiVersion, kind and name was changed");
    const patch = threeWayPatch(original, desired, original, kind.schema);
    if (patch === undefined) {
      await editedFile.remove();
      return printChange(cli, original, "skipped", {});
    }
    try {
      const patchedObject = await api.json({
        method: "PATCH",
        path,
        query: query(writeParams),
        contentType: patchType(kind),
        body: patch,
      });
      await editedFile.remove();
      return printChange(cli, anyObject(patchedObject), "edited", {});
    } catch (error) {
      if (!(error instanceof StatusError)) return abort(String(error));
      const objectName = `${qualifiedResource(kind)} "${name}"`;
      const causes = error.reason === "Invalid" ? (error.details?.causes ?? []) : [];
      failure =
        causes.length === 0
          ? `${objectName} could not be patched: ${error.message}`
          : [`${objectName} was not valid:`, ...causes.map((c) => `* ${c.field}: ${c.message}`)].join("\n");
      await cli.warn(`error: ${causes.length === 0 ? failure : `${objectName} is invalid`}`);
      await editedFile.remove();
    }
  }
}

function identifyingFields({ apiVersion, kind, metadata }: AnyObject): readonly unknown[] {
  return [apiVersion, kind, metadata?.name, metadata?.namespace];
}
