/** Collects the findings that need an app's saved files or settings. */
import { parseRecord } from "../../apps/model/record/store.ts";
import { readSettings } from "../../apps/model/settings/saved.ts";
import { readDefinition } from "../../apps/model/settings/stored_definition.ts";
import type { AnyObject } from "../../client/rest/object.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import type { Cli } from "../cli.ts";
import { earlierBuildFindings } from "./earlier_builds.ts";
import { unsupportedImageFindings } from "./unsupported_images.ts";

/** `records` are the ConfigMaps of the deployment records. An app whose files cannot be read is left out. */
export async function readDefinitionFindings(cli: Cli, records: readonly AnyObject[]): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const record of records.flatMap((one) => parseRecord(one) ?? [])) {
    const { id, services } = record;
    if (services.every(({ isRemoved }) => isRemoved)) continue;
    const { api } = await cli.session();
    const definition = await readDefinition(api, id).catch(() => undefined);
    if (definition !== undefined) findings.push(...unsupportedImageFindings(id, definition));
    // Since 0.7.0, each deploy that has the app's code records rules about debugging.
    if (record.debugRules !== undefined) continue;
    const settings = await readSettings(api, id).catch(() => undefined);
    findings.push(...earlierBuildFindings(record, settings?.detected?.language));
  }
  return findings;
}
