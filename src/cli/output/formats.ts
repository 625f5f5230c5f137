import { type AnyObject, kindSlashName, withoutManagedFields } from "../../client/rest/object.ts";
import { goJson } from "../../lib/json/go_json.ts";
import { jsonPath, jsonPathList, jsonPathValues } from "../../lib/jsonpath.ts";
import { goYaml } from "../../lib/yaml/go_yaml.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { absolutePath } from "../path.ts";
import { readUserText } from "../read_file.ts";
import { didYouMean } from "../suggestions.ts";
import { compileGoTemplate } from "./go_template.ts";
import { formatGoValue } from "./go_value.ts";
import { alignTabs, kubectlTableTabStops } from "./tab_writer.ts";

export type OutputFormat =
  | { readonly type: "table"; readonly wide: boolean }
  | { readonly type: "name" }
  /**
   * `render` formats a single object or a List. In a watch, `renderSubsequent` (if set) is used instead for every
   * object after the first, for example to omit the header row.
   */
  | { readonly type: "text"; readonly render: RenderObject; readonly renderSubsequent?: RenderObject };

type RenderObject = (object: AnyObject) => Promise<string> | string;

const formats = [
  "json",
  "yaml",
  "name",
  "wide",
  "jsonpath",
  "jsonpath-as-json",
  "jsonpath-file",
  "custom-columns",
  "custom-columns-file",
  "go-template",
  "go-template-file",
];

/** Parses -o and --template. */
export async function outputFormat(
  cli: Cli,
  {
    output,
    template,
    showManagedFields,
    headers = true,
  }: {
    readonly output?: string | undefined;
    readonly template?: string | undefined;
    readonly showManagedFields?: boolean | undefined;
    /** If false, custom columns have no header row. */
    readonly headers?: boolean | undefined;
  },
): Promise<OutputFormat> {
  if (output === undefined || output === "")
    return template === undefined
      ? { type: "table", wide: false }
      : { type: "text", render: compileGoTemplate(template) };
  const equalsIndex = output.indexOf("=");
  const name = equalsIndex < 0 ? output : output.slice(0, equalsIndex);
  const argument = equalsIndex < 0 ? template : output.slice(equalsIndex + 1);
  const hideManagedFields = (object: AnyObject): AnyObject => {
    if (showManagedFields === true) return object;
    const items = object.items;
    // Safe cast: the items of a List are objects.
    if (Array.isArray(items)) return { ...object, items: (items as AnyObject[]).map(withoutManagedFields) };
    return withoutManagedFields(object);
  };
  const requiredArgument = (): string => {
    if (argument !== undefined && argument !== "") return argument;
    throw new UsageError(`-o ${name} requires a value: -o ${name}=...`);
  };
  const fileText = async (): Promise<string> => {
    const path = absolutePath(cli.env.workingDirectory, requiredArgument());
    return await readUserText(cli.env.disk, path);
  };
  const columnsFormat = (columns: string): OutputFormat => ({
    type: "text",
    render: customColumns(columns, headers),
    renderSubsequent: customColumns(columns, false),
  });
  switch (name) {
    case "json":
      return { type: "text", render: (object) => `${goJson(hideManagedFields(object), "    ")}\n` };
    case "yaml": {
      const render = (object: AnyObject) => goYaml(hideManagedFields(object));
      return { type: "text", render, renderSubsequent: (object) => `---\n${render(object)}` };
    }
    case "name":
      return { type: "name" };
    case "wide":
      return { type: "table", wide: true };
    case "jsonpath":
      return { type: "text", render: jsonPath(requiredArgument()) };
    case "jsonpath-as-json": {
      const values = jsonPathList(requiredArgument());
      return { type: "text", render: (object) => `${goJson(values(object), "    ")}\n` };
    }
    case "jsonpath-file":
      return { type: "text", render: jsonPath(await fileText()) };
    case "custom-columns":
      return columnsFormat(requiredArgument());
    case "custom-columns-file": {
      const [titleLine = "", pathLine = ""] = (await fileText()).split("\n");
      const columnPaths = pathLine.trim().split(/\s+/);
      const columns = titleLine
        .trim()
        .split(/\s+/)
        .map((title, index) => `${title}:${columnPaths[index] ?? ""}`);
      return columnsFormat(columns.join(","));
    }
    case "go-template":
    case "template":
      return { type: "text", render: compileGoTemplate(requiredArgument()) };
    case "go-template-file":
    case "templatefile":
      return { type: "text", render: compileGoTemplate(await fileText()) };
    default:
      throw new UsageError(
        `unable to match a printer suitable for the output format "${output}", allowed formats are: ${formats.join(",")}${didYouMean(name, formats)}`,
      );
  }
}

/** Builds a printer from a spec such as "NAME:.metadata.name,IMAGE:.spec.containers[*].image". */
function customColumns(spec: string, headers: boolean): (object: AnyObject) => string {
  const columns = spec.split(",").map((column) => {
    const colon = column.indexOf(":");
    if (colon < 1)
      throw new UsageError(`-o custom-columns must be comma-separated TITLE:PATH pairs; "${column}" has no colon`);
    return { title: column.slice(0, colon), path: column.slice(colon + 1) };
  });
  return (object) => {
    const items = object.items;
    // Safe cast: the items of a List are objects.
    const rows = Array.isArray(items) ? (items as AnyObject[]) : [object];
    const lines = rows.map((row) =>
      columns
        .map(({ path }) => {
          const values = jsonPathValues(path, row);
          if (values.length === 0) return "<none>";
          return values.map((value) => formatGoValue(value)).join(",");
        })
        .join("\t"),
    );
    return `${alignTabs([...(headers ? [columns.map(({ title }) => title).join("\t")] : []), ...lines].join("\n"), kubectlTableTabStops)}\n`;
  };
}

export function asList(items: readonly AnyObject[]): AnyObject {
  return { apiVersion: "v1", kind: "List", metadata: { resourceVersion: "" }, items: [...items] };
}

/** Prints the result of a change, such as "deployment.apps/web scaled", or the object in the -o format. */
export async function printChange(
  cli: Cli,
  object: AnyObject,
  operation: string,
  { output, dryRun }: { readonly output?: string | undefined; readonly dryRun?: string | undefined },
): Promise<void> {
  const kind = cli.kinds.byKind(object.apiVersion ?? "", object.kind ?? "");
  const name = object.metadata?.name ?? "";
  const [group = ""] = object.apiVersion?.includes("/") === true ? object.apiVersion.split("/") : [];
  const objectName = kindSlashName(kind ?? { singular: (object.kind ?? "").toLowerCase(), group }, name);
  const format = await outputFormat(cli, { output });
  if (format.type === "text") {
    const text = await format.render(object);
    return cli.env.terminal.write(text);
  }
  if (format.type === "name") return cli.print(objectName);
  const suffix = dryRun === "client" ? " (dry run)" : dryRun === "server" ? " (server dry run)" : "";
  return cli.print(`${objectName} ${operation}${suffix}`);
}
