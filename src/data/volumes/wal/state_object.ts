/** The ConfigMap with the leader's state of each database, and with the damage that readers of the log have met. */
import { z } from "zod";
import type { Client } from "../../../client/client.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { Damage, StoredState } from "./database_state.ts";
import type { DamagedSegment } from "./operations.ts";

const ref = { namespace: "kube-system", name: "wherry-wal" };
const statesKey = "databases.json";
const damageKeyOf = (database: string) => `damage.${database.replace("/", ".")}`;
const droppedKeyOf = (database: string) => `dropped.${database.replace("/", ".")}`;
const segmentKeyOf = ({ series, name }: DamagedSegment) => `segment.${series}.${name}`;
/** Keeps the ConfigMap small if a whole log is unreadable. The newest segments decide whether a base is needed. */
const maxReportedSegments = 500;

export async function readStateObject(client: Client) {
  const { data = {}, metadata } = (await client.get(configMapKind, ref).catch(ignoreNotFound)) ?? {};
  return {
    version: metadata?.resourceVersion,
    text: data[statesKey] ?? "{}",
    states: tryParseJsonAs(z.record(z.string(), StoredState), data[statesKey]) ?? {},
    damageOf: (database: string) => tryParseJsonAs(Damage, data[damageKeyOf(database)]),
    droppedAt: (database: string) => data[droppedKeyOf(database)],
    damagedSegments: Object.entries(data).flatMap(([key, logEnd]): DamagedSegment[] => {
      const [kind, series = "", name = ""] = key.split(".");
      return kind === "segment" ? [{ series, name, logEnd }] : [];
    }),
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

/** Makes the leader forget the databases' periods, end their series, and take new bases. */
export const announceDrop = (client: Client, databases: readonly string[], time: string) =>
  write(client, Object.fromEntries(databases.map((database) => [droppedKeyOf(database), time])));

/** Makes the leader end the periods that need these segments. */
export function reportDamagedSegments(client: Client, segments: readonly DamagedSegment[]): Promise<void> {
  const newest = segments.toSorted((a, b) => a.logEnd.localeCompare(b.logEnd)).slice(-maxReportedSegments);
  return write(client, Object.fromEntries(newest.map((segment) => [segmentKeyOf(segment), segment.logEnd])));
}

export async function forgetDamagedSegments(client: Client, segments: readonly DamagedSegment[]): Promise<void> {
  const data = Object.fromEntries(segments.map((segment) => [segmentKeyOf(segment), null]));
  if (segments.length > 0) await client.patch(configMapKind, ref, "application/merge-patch+json", { data });
}
