import { resourcePath } from "../../client/rest/api_connection.ts";
import { findObject } from "../../client/rest/object.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { fieldOf } from "../../lib/record.ts";
import { relayConfigMap } from "../../wherry_api/networking/relay.ts";
import { relayClaimPath } from "../../wherry_api/networking/relay_change.ts";
import { relayKeys } from "../../wherry_api/networking/relay_config.ts";
import type { Cli } from "../cli.ts";
import { callRelayApi } from "./relay_api.ts";
import { publishedRows } from "./relay_report.ts";

/** Lets a restored cluster take the relay from the original, and returns whether it had not yet. Safe to repeat. */
export async function adoptRelay(cli: Cli): Promise<boolean> {
  const { api } = await cli.session();
  const stored = await findObject(api, resourcePath(configMapKind, relayConfigMap.namespace, relayConfigMap.name));
  if (fieldOf(stored, "data", relayKeys.paused) === undefined) return false;
  const { relay, published } = await callRelayApi(cli, "POST", relayClaimPath);
  await cli.print(`This cluster now dials the relay at ${relay?.address}, which then refuses the original's servers`);
  const names = publishedRows(published).map(({ name }) => name);
  if (names.length > 0) await cli.print(`Public through the relay, as at the time of the backup: ${names.join(", ")}`);
  return true;
}
