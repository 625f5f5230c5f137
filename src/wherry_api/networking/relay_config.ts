/** Reads the relay's ConfigMap. */
import * as z from "zod/mini";
import { Published, type RelayInfo, RelayRecord } from "./relay.ts";

export const relayKeys = {
  relay: "relay.json",
  published: "published.json",
  listRevision: "list-revision",
  roster: "roster.json",
  paused: "paused",
} as const;

export const nothingPublished: Published = { domains: [], ports: [], isApiPublished: false };

export interface RelayConfigMap {
  readonly data?: Readonly<Record<string, string>> | undefined;
}

/** Returns undefined if the text is absent or damaged. */
export function parseStored<Value>(schema: { parse(input: unknown): Value }, text: string | undefined) {
  try {
    return text === undefined ? undefined : schema.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}

/** Never throws. A damaged record counts as no relay, and a damaged list as an empty one. */
export function readRelay(configMap: RelayConfigMap | undefined): RelayInfo {
  const data = configMap?.data ?? {};
  const relay = parseStored(RelayRecord, data[relayKeys.relay]);
  const published = parseStored(Published, data[relayKeys.published]) ?? nothingPublished;
  if (relay === undefined) return { isActive: false, published };
  return { relay, isActive: data[relayKeys.paused] === undefined, published };
}

export const readListRevision = (configMap: RelayConfigMap | undefined): number =>
  parseStored(z.int(), configMap?.data?.[relayKeys.listRevision]) ?? 0;

/** The names that visitors reach through the relay. Empty unless the servers dial it. */
export const relayedDomains = ({ isActive, published }: RelayInfo): string[] =>
  isActive ? [...new Set(published.domains.map(({ domain }) => domain))] : [];
