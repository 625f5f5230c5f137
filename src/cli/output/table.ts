import { z } from "zod";
import { type AnyMeta, type AnyObject, anyObject } from "../../client/rest/object.ts";
import { stringifyJson } from "../../lib/json/text.ts";
import { isRecord } from "../../lib/record.ts";
import { alignTabs, kubectlTableTabStops } from "./tab_writer.ts";

/** A meta.k8s.io/v1 Table: the server supplies the columns and the cells. */
const Table = z.object({
  kind: z.literal("Table"),
  metadata: z
    .object({ resourceVersion: z.string().optional(), continue: z.string().optional() })
    .nullish()
    .transform((metadata) => metadata ?? {}),
  columnDefinitions: z
    .array(z.object({ name: z.string(), type: z.string().default("string"), priority: z.number().default(0) }))
    .nullish()
    .transform((list) => list ?? []),
  rows: z
    .array(z.object({ cells: z.array(z.unknown()), object: z.unknown().optional() }))
    .nullish()
    .transform((list) => list ?? []),
});
export type Table = z.infer<typeof Table>;

export const tableAcceptHeader =
  "application/json;as=Table;v=v1;g=meta.k8s.io,application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json";

/** Parses a Table response. If the server sent plain objects instead, builds a Table of their names and ages. */
export function readTable(response: unknown, ageOf: (timestamp: string | undefined) => string): Table {
  const parsed = Table.safeParse(response);
  if (parsed.success) return parsed.data;
  const object = anyObject(response);
  const items = Array.isArray(object.items) ? object.items.map(anyObject) : [object];
  return {
    kind: "Table",
    metadata: { resourceVersion: object.metadata?.resourceVersion },
    columnDefinitions: [
      { name: "Name", type: "string", priority: 0 },
      { name: "Age", type: "string", priority: 0 },
    ],
    rows: items.map((item) => ({
      cells: [item.metadata?.name ?? "", ageOf(item.metadata?.creationTimestamp)],
      object: item,
    })),
  };
}

export interface TableOptions {
  readonly wide: boolean;
  readonly headers: boolean;
  readonly withNamespace: boolean;
  readonly showLabels: boolean;
  /** The labels to show as columns. */
  readonly labelColumns: readonly string[];
  /** A prefix for each name, such as "deployment.apps/". */
  readonly prefix: string;
  readonly colour: boolean;
}

export function rowObject(row: { readonly object?: unknown }): AnyObject {
  return isRecord(row.object) ? anyObject(row.object) : {};
}

/** Formats a Table as kubectl does, with a trailing newline. */
export function tableText(table: Pick<Table, "columnDefinitions" | "rows">, options: TableOptions): string {
  const visibleColumns = table.columnDefinitions
    .map((column, index) => ({ ...column, index }))
    .filter(({ priority }) => options.wide || priority === 0);
  const lines: string[] = [];
  if (options.headers) {
    const titles = visibleColumns.map(({ name }) => name.toUpperCase());
    if (options.withNamespace) titles.unshift("NAMESPACE");
    for (const label of options.labelColumns) titles.push(label.slice(label.lastIndexOf("/") + 1).toUpperCase());
    if (options.showLabels) titles.push("LABELS");
    lines.push(titles.join("\t"));
  }
  for (const row of table.rows) {
    const metadata: AnyMeta = rowObject(row).metadata ?? {};
    const cells = visibleColumns.map(({ index }) => cellText(row.cells[index]));
    if (options.prefix !== "") cells[0] = options.prefix + (cells[0] ?? "");
    if (options.withNamespace) cells.unshift(metadata.namespace ?? "");
    for (const label of options.labelColumns) cells.push(metadata.labels?.[label] ?? "");
    if (options.showLabels) cells.push(labelsText(metadata.labels));
    lines.push(cells.join("\t"));
  }
  if (lines.length === 0) return "";
  const text = alignTabs(lines.join("\n"), kubectlTableTabStops);
  return `${options.colour ? colourize(text) : text}\n`;
}

/** Formats a cell as one line without control characters, so that an object's text cannot move the cursor. */
function cellText(value: unknown): string {
  if (value === null || value === undefined) return "<none>";
  const text =
    typeof value === "string" ? value : isRecord(value) || Array.isArray(value) ? stringifyJson(value) : String(value);
  const first = text.split(/[\n\r\f]/)[0] ?? "";
  const line = first.length < text.length ? `${first}...` : first;
  return printable(line);
}

/** Makes untrusted text safe for a terminal by removing control characters. */
export function printable(line: string): string {
  return line.replaceAll("\t", " ").replace(controlCharacters, "");
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern exists to remove them
const controlCharacters = /[\u0000-\u001f\u007f-\u009f]/g;

export function labelsText(labels: Readonly<Record<string, string>> | null | undefined): string {
  const pairs = Object.entries(labels ?? {}).map(([key, value]) => `${key}=${value}`);
  return pairs.length === 0 ? "<none>" : pairs.sort().join(",");
}

const colours: readonly [RegExp, string][] = [
  [/(?<=\s)(Running|Ready|Active|Bound|Available|Completed|Succeeded|True)(?=\s|$)/g, "32"],
  [/(?<=\s)(Pending|ContainerCreating|PodInitializing|Terminating|Unknown|Warning)(?=\s|$)/g, "33"],
  [/(?<=\s)(NotReady|Failed|Error|CrashLoopBackOff|ImagePullBackOff|ErrImagePull|OOMKilled|Evicted)(?=\s|$)/g, "31"],
];

/** Makes the header bold and colours the status values. Used only on a terminal. */
function colourize(text: string): string {
  const csi = "\u001b[";
  return text
    .split("\n")
    .map((line, index) => {
      if (index === 0 && /^[A-Z][A-Z0-9 ()/-]*$/.test(line)) return `${csi}1m${line}${csi}0m`;
      return colours.reduce((painted, [pattern, code]) => painted.replace(pattern, `${csi}${code}m$1${csi}0m`), line);
    })
    .join("\n");
}
