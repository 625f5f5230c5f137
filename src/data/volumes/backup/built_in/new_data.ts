/** Makes a built-in backup due when an app has data that none has saved, so that its first day is covered too. */

import type { Client } from "../../../../client/client.ts";
import { backupStatusOfItem } from "../../../../cluster/inventory/backup_status.ts";
import { takeInventory } from "../../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../../cluster/inventory/item.ts";
import type { Clock } from "../../../../env/clock.ts";
import { isMarkedAsCopy } from "../../../../wherry_api/storage/namespace_copy.ts";
import { isExtraBackup } from "../../../backup/names.ts";
import { readInventoryInput } from "../../groups/read_inventory.ts";
import { isEphemeral } from "../outcome.ts";
import { readItemStatuses } from "../record_status.ts";

/** The data appears during a deploy, which the backup should not disturb. */
const delayMs = 75_000;

export const isAppData = ({ kind, coverage }: Item): boolean =>
  kind !== "dump" && ["save", "invalid"].includes(coverage.action);

/** A volume that takes the place of another one of the same name is new. */
const keyOf = ({ id, volume }: Item) => volume?.metadata.uid ?? id;

export class NewData {
  readonly #client: Client;
  readonly #clock: Clock;
  readonly #listData: () => readonly Item[];
  /** When each item is to be checked. Each is checked once, so one that cannot be saved causes no series of backups. */
  #checkAtMs = new Map<string, number>();

  /** `listData` must be cheap, and may list too much. */
  constructor(client: Client, clock: Clock, listData: () => readonly Item[]) {
    this.#client = client;
    this.#clock = clock;
    this.#listData = listData;
  }

  async needsBackup(): Promise<boolean> {
    const nowMs = this.#clock.monotonicMs();
    const keys = this.#listData().map(keyOf);
    this.#checkAtMs = new Map(keys.map((key) => [key, this.#checkAtMs.get(key) ?? nowMs + delayMs]));
    const due = keys.filter((key) => (this.#checkAtMs.get(key) ?? 0) <= nowMs);
    if (due.length === 0) return false;
    const unsaved = await this.#listUnsaved();
    for (const key of due) this.#checkAtMs.set(key, Number.POSITIVE_INFINITY);
    return unsaved.some((item) => due.includes(keyOf(item)));
  }

  async #listUnsaved(): Promise<Item[]> {
    const input = await readInventoryInput(this.#client);
    const statuses = await readItemStatuses(this.#client);
    const copies = (input.namespaces ?? []).filter(isMarkedAsCopy).map(({ metadata }) => metadata.name);
    return takeInventory(input).filter((item) => {
      if (!isAppData(item) || isEphemeral(item) || copies.includes(item.namespace ?? "")) return false;
      const status = backupStatusOfItem(item, statuses);
      // A restore in place skips extra backups.
      return status === undefined || isExtraBackup(status.lastGood?.backup ?? "");
    });
  }
}
