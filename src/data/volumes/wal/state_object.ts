/** The ConfigMap with the leader's state of each database, and with the damage that a restore of a cluster has met. */
import { z } from "zod";
import type { Client } from "../../../client/client.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { Damage, StoredState } from "./database_state.ts";

const ref = { namespace: "kube-system", name: "wherry-wal" };
const statesKey = "databases.json";
const damageKeyOf = (database: string) => `damage.${database.replace("/", ".")}`;

export async function readStateObject(client: Client) {
  const { data = {}, metadata } = (await client.get(configMapKind, ref).catch(ignoreNotFound)) ?? {};
  return {
    version: metadata?.resourceVersion,
    text: data[statesKey] ?? "{}",
    states: tryParseJsonAs(z.record(z.string(), StoredState), data[statesKey]) ?? {},
    damageOf: (database: string) => tryParseJsonAs(Damage, data[damageKeyOf(database)]),
  };
}

async function write(client: Client, data: Record<string, string>): Promise<void> {
  const patched = await client
    .patch(configMapKind, ref, "application/merge-patch+json", { data })
    .catch(ignoreNotFound);
  if (patched === undefined) await client.create(configMapKind, { metadata: ref, data });
}

export const writeStates = (client: Client, text: string) => write(client, { [statesKey]: text });

export const recordDamage = (client: Client, database: string, damage: Damage) =>
  write(client, { [damageKeyOf(database)]: JSON.stringify(damage) });
