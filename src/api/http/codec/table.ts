import type { Column, KubeObject, Observed } from "../../../kinds/kind.ts";
import { badRequest } from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import { arrayAt, isList, recordAt, stringAt } from "./json_value.ts";

export type IncludeObject = "None" | "Metadata" | "Object";

export function parseIncludeObject(value: string | undefined): IncludeObject {
  if (value === undefined || value === "") return "Metadata";
  if (value === "None" || value === "Metadata" || value === "Object") return value;
  throw badRequest(`unrecognized includeObject value: ${JSON.stringify(value)}`);
}

export interface TableOptions {
  readonly includeObject: IncludeObject;
  readonly metaVersion: string;
  readonly nowMs: number;
  /** Whether to include the column definitions. A watch includes them only in its first event. */
  readonly includeColumnDefinitions: boolean;
}

/** Converts an object or a list to a meta.k8s.io Table. A Status or a non-object is returned unchanged. */
export function toTable(object: unknown, columns: readonly Column<KubeObject>[], options: TableOptions): unknown {
  if (!isRecord(object) || stringAt(object, "kind") === "Status") return object;
  const items = isList(object) ? arrayAt(object, "items") : [object];
  const listMeta = recordAt(object, "metadata");
  const metadata: Record<string, unknown> = { resourceVersion: listMeta.resourceVersion };
  if (isList(object)) {
    if (listMeta.continue !== undefined) metadata.continue = listMeta.continue;
    if (listMeta.remainingItemCount !== undefined) metadata.remainingItemCount = listMeta.remainingItemCount;
  }
  return {
    kind: "Table",
    apiVersion: `meta.k8s.io/${options.metaVersion}`,
    metadata,
    columnDefinitions: options.includeColumnDefinitions
      ? columns.map(({ name, type, format, description, priority }) => ({
          name,
          type,
          format: format ?? "",
          description,
          priority: priority ?? 0,
        }))
      : null,
    rows: items.map((item) => row(item, items, columns, options)),
  };
}

function row(
  item: unknown,
  items: readonly unknown[],
  columns: readonly Column<KubeObject>[],
  options: TableOptions,
): unknown {
  // Safe cast: the API core returns only validated objects of the requested kind. The exception is a watch bookmark,
  // which has no name and gets empty cells below.
  const object = item as Observed<KubeObject>;
  const rows = items as readonly Observed<KubeObject>[];
  const hasName = stringAt(recordAt(item, "metadata"), "name") !== "";
  return {
    cells: hasName ? columns.map((column) => column.cell(object, options.nowMs, rows)) : columns.map(() => ""),
    ...(options.includeObject === "None"
      ? {}
      : { object: options.includeObject === "Object" ? item : toPartialObjectMetadata(item, options.metaVersion) }),
  };
}

/** Converts an object or a list to a meta.k8s.io PartialObjectMetadata or PartialObjectMetadataList. */
export function toPartialObjectMetadata(object: unknown, metaVersion: string): unknown {
  if (!isRecord(object) || stringAt(object, "kind") === "Status") return object;
  const apiVersion = `meta.k8s.io/${metaVersion}`;
  if (!isList(object)) return { kind: "PartialObjectMetadata", apiVersion, metadata: object.metadata };
  return {
    kind: "PartialObjectMetadataList",
    apiVersion,
    metadata: object.metadata,
    items: arrayAt(object, "items").map((item) => toPartialObjectMetadata(item, metaVersion)),
  };
}
