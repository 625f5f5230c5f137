/** Collects the findings that need an app's saved files or settings. */
import type { DeploymentRecord } from "../../apps/model/record/record.ts";
import { parseRecord } from "../../apps/model/record/store.ts";
import { readSettings } from "../../apps/model/settings/saved.ts";
import { readDefinition } from "../../apps/model/settings/stored_definition.ts";
import type { AnyObject } from "../../client/rest/object.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import type { Cli } from "../cli.ts";
import { earlierBuildFindings } from "./earlier_builds.ts";
import { unsupportedImageFindings } from "./unsupported_images.ts";

/** `configMaps` hold the deployment records. An app whose files cannot be read is left out. */
export async function readDefinitionFindings(cli: Cli, configMaps: readonly AnyObject[]): Promise<Finding[]> {
  const records = configMaps
    .flatMap((one) => parseRecord(one) ?? [])
    .filter(({ services }) => services.some(({ isRemoved }) => !isRemoved));
  return (await Promise.all(records.map((record) => findingsOf(cli, record)))).flat();
}

async function findingsOf(cli: Cli, record: DeploymentRecord): Promise<Finding[]> {
  const { id } = record;
  const { api } = await cli.session();
  const definition = await readDefinition(api, id).catch(() => undefined);
  const findings = definition === undefined ? [] : unsupportedImageFindings(id, definition);
  // Since 0.7.0, each deploy that has the app's code records rules about debugging.
  if (record.debugRules !== undefined) return findings;
  const settings = await readSettings(api, id).catch(() => undefined);
  return [...findings, ...earlierBuildFindings(record, settings?.detected?.language)];
}
