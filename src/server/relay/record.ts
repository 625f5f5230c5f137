/** Reads and writes the relay's ConfigMap. Every change is one write, which is retried after a conflict. */
import type { Client } from "../../client/client.ts";
import { retryOnConflict } from "../../client/retry_on_conflict.ts";
import type { Clock } from "../../env/clock.ts";
import { type Random, uuid } from "../../env/random.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { type RelayInfo, relayConfigMap } from "../../wherry_api/networking/relay.ts";
import { readListRevision, readRelay, relayKeys } from "../../wherry_api/networking/relay_config.ts";
import { readRoster, type StoredRoster } from "./roster.ts";

export interface StoredRelay extends RelayInfo {
  readonly roster?: StoredRoster | undefined;
  readonly listRevision: number;
}

export interface RecordContext {
  readonly client: Client;
  readonly clock: Clock;
}

export const findRelay = async (client: Client): Promise<RelayInfo> =>
  readRelay(await client.get(configMapKind, relayConfigMap).catch(ignoreNotFound));

export const findListRevision = async (client: Client): Promise<number> =>
  readListRevision(await client.get(configMapKind, relayConfigMap).catch(ignoreNotFound));

/** A revision is at least the time in seconds, so that the relay also accepts it after a disk has gone back in time. */
export const nextListRevision = ({ listRevision }: StoredRelay, nowMs: number): number =>
  Math.max(listRevision + 1, Math.floor(nowMs / 1000));

type Edit = (stored: StoredRelay) => StoredRelay | Promise<StoredRelay>;

/** Stores what `edit` returns, and raises the list's revision if the list has changed. */
export const updateRelay = ({ client, clock }: RecordContext, edit: Edit): Promise<RelayInfo> =>
  writeRecord(client, async (stored) => {
    const edited = await edit(stored);
    const isListChanged = JSON.stringify(edited.published) !== JSON.stringify(stored.published);
    return isListChanged ? { ...edited, listRevision: nextListRevision(stored, clock.now()) } : edited;
  });

/** Writes nothing if `edit` changes nothing. Without a relay, the ConfigMap has no data. */
function writeRecord(client: Client, edit: Edit): Promise<RelayInfo> {
  return retryOnConflict(async () => {
    const configMap = await client.get(configMapKind, relayConfigMap).catch(ignoreNotFound);
    const stored = {
      ...readRelay(configMap),
      roster: readRoster(configMap),
      listRevision: readListRevision(configMap),
    };
    const data = dataOf(await edit(stored));
    if (JSON.stringify(data) !== JSON.stringify(dataOf(stored))) {
      const next = { metadata: { ...relayConfigMap, resourceVersion: configMap?.metadata.resourceVersion }, data };
      await (configMap === undefined ? client.create(configMapKind, next) : client.update(configMapKind, next));
    }
    return readRelay({ data });
  }, 10);
}

function dataOf({ relay, isActive, published, roster, listRevision }: StoredRelay): Record<string, string> {
  if (relay === undefined) return {};
  return {
    [relayKeys.relay]: JSON.stringify(relay),
    [relayKeys.published]: JSON.stringify(published),
    [relayKeys.listRevision]: String(listRevision),
    ...(roster && { [relayKeys.roster]: JSON.stringify(roster) }),
    ...(!isActive && { [relayKeys.paused]: "true" }),
  };
}

/** Keeps a restored cluster from dialling, because the original may still serve the visitors. */
export const pauseRelay = (client: Client): Promise<RelayInfo> =>
  writeRecord(client, (stored) => ({ ...stored, isActive: false }));

/** Lets a paused cluster dial with a new claim, after which the relay refuses the original. Safe to repeat. */
export const claimRelay = (client: Client, random: Random): Promise<RelayInfo> =>
  writeRecord(client, (stored) => {
    if (stored.relay === undefined || stored.isActive) return stored;
    return { ...stored, relay: { ...stored.relay, claim: uuid(random) }, isActive: true };
  });
