import { anyObject } from "../../../client/rest/object.ts";
import { isRecord } from "../../../lib/record.ts";
import { parseYamlDocuments } from "../../../lib/yaml/documents.ts";
import { DeployError } from "../../model/api/context.ts";
import type { ParsedObject } from "../../model/deploy_input.ts";
import { locationOf } from "../../model/objects/location.ts";
import { serverManagedMetadataFields } from "../../model/objects/manifest.ts";
import { fieldLines, itemLines } from "./lines.ts";

/** Parses the objects in a YAML or JSON file, expanding Lists. Throws DeployError if any object is malformed. */
export async function readManifests(source: string, text: string): Promise<ParsedObject[]> {
  const documents = await parseYamlDocuments(text).catch((error: unknown) => {
    // The YAML library throws ReferenceError for an undefined alias and for too many aliases.
    if (error instanceof ReferenceError) throw new DeployError(`${source} is not valid YAML: ${error.message}`);
    throw error;
  });
  const allLines = fieldLines(text);
  return documents.flatMap((document, at) => {
    if ("problem" in document) throw new DeployError(`${source} is not valid YAML: ${document.problem}`);
    const { value } = document;
    const lines = allLines[at] ?? {};
    if (value === null) return [];
    if (!isRecord(value) || !String(value.kind).endsWith("List") || !Array.isArray(value.items))
      return [validateManifest(source, value, lines)];
    return value.items.map((item, index) => validateManifest(source, item, itemLines(lines, index)));
  });
}

function validateManifest(source: string, value: unknown, lines: Record<string, number>): ParsedObject {
  const errorAt = (field: string, cause: string) =>
    new DeployError(`${locationOf({ source, lines }, field)}: ${cause}`);
  if (!isRecord(value) || (value.apiVersion === undefined && value.kind === undefined))
    throw errorAt("", "expected a manifest with apiVersion and kind, or a Compose file with services");
  if (Array.isArray(value.items) && value.metadata === undefined)
    throw errorAt("kind", `a document with items must have kind List, not ${JSON.stringify(value.kind ?? "")}`);
  const metadata = isRecord(value.metadata) ? value.metadata : {};
  if (metadata.generateName && !metadata.name)
    throw errorAt("metadata.generateName", "an object with generateName cannot be applied again: set metadata.name");
  const { apiVersion, kind } = value;
  const stringFields = {
    apiVersion,
    kind,
    "metadata.name": metadata.name,
    // The namespace is optional, so a placeholder lets a missing namespace pass the checks below.
    "metadata.namespace": metadata.namespace || "-",
  };
  for (const [field, text] of Object.entries(stringFields)) {
    if (text === undefined || text === null || text === "") throw errorAt(field, `${field} is missing`);
    if (typeof text !== "string") throw errorAt(field, `${field} must be a string: put it in quotes`);
    if (field.startsWith("metadata") && /^\.\.?$|\//.test(text)) throw errorAt(field, `${field} cannot be "${text}"`);
  }
  for (const field of ["labels", "annotations"])
    if (!isRecord(metadata[field] ?? {})) throw errorAt(`metadata.${field}`, `metadata.${field} must be a map`);
  const userMetadata = Object.entries(metadata).filter(([field]) => !serverManagedMetadataFields.includes(field));
  return { source, object: anyObject({ ...value, metadata: Object.fromEntries(userMetadata) }), lines };
}
