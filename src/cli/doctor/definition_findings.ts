import { parseRecord } from "../../apps/deploy/record/store.ts";
import { readDefinition } from "../../apps/deploy/settings/stored_definition.ts";
import type { AnyObject } from "../../client/rest/object.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import type { Cli } from "../cli.ts";
import { unsupportedImageFindings } from "./unsupported_images.ts";

/** `records` are the ConfigMaps of the deployment records. An app whose files cannot be read is left out. */
export async function readTemplateFindings(cli: Cli, records: readonly AnyObject[]): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const { id, services } of records.flatMap((record) => parseRecord(record) ?? [])) {
    if (services.every(({ isRemoved }) => isRemoved)) continue;
    const definition = await readDefinition((await cli.session()).api, id).catch(() => undefined);
    if (definition !== undefined) findings.push(...unsupportedImageFindings(id, definition));
  }
  return findings;
}
