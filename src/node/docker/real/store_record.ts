/**
 * Records which image store Docker uses (classic or containerd) in DATA-DIR/docker-store.json. After a switch between
 * the two, the record is used to explain why images are missing.
 */
import { readFile, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import type { Clock } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { type ImageStore, storeSwitchMessage } from "../image_store.ts";

const Store = z.enum(["classic", "containerd"]);
const StoreFile = z.object({ store: Store, switched: z.object({ from: Store, atMs: z.number() }).optional() });
type StoreFile = z.infer<typeof StoreFile>;

/** After the image store is switched, errors about missing images mention the switch for this long. */
const switchNoticeDurationMs = 7 * 24 * 3_600_000;

export class ImageStoreRecord {
  readonly #path: string;
  readonly #clock: Clock;
  readonly #log: Log;
  #lastRecord: Promise<StoreFile | undefined> | undefined;

  constructor(dataDir: string, clock: Clock, log: Log) {
    this.#path = join(dataDir, "docker-store.json");
    this.#clock = clock;
    this.#log = log;
  }

  /**
   * Records the current image store. If the store was switched recently, returns a message for the administrator. Never
   * throws.
   */
  async observe(store: ImageStore): Promise<string | undefined> {
    const updated = (this.#lastRecord ?? this.#read()).then((before) => this.#update(before, store));
    this.#lastRecord = updated;
    const { switched } = await updated;
    if (switched === undefined || this.#clock.now() - switched.atMs > switchNoticeDurationMs) return undefined;
    return storeSwitchMessage({ from: switched.from, to: store });
  }

  #read(): Promise<StoreFile | undefined> {
    return readFile(this.#path, "utf8")
      .then((text) => StoreFile.parse(JSON.parse(text)))
      .catch(() => undefined);
  }

  async #update(previous: StoreFile | undefined, store: ImageStore): Promise<StoreFile> {
    if (previous?.store === store) return previous;
    const record = { store, ...(previous && { switched: { from: previous.store, atMs: this.#clock.now() } }) };
    if (previous)
      this.#log.warn("the image store has changed", { why: storeSwitchMessage({ from: previous.store, to: store }) });
    try {
      await writeFile(`${this.#path}.tmp`, JSON.stringify(record));
      await rename(`${this.#path}.tmp`, this.#path);
    } catch (error) {
      this.#log.warn("cannot record Docker's image store", { path: this.#path, error: describeError(error) });
    }
    return record;
  }
}
