import { StoreError } from "../../store/store.ts";
import type { StoredObject } from "../registry/object.ts";
import { objectKey } from "../registry/storage/keys.ts";
import { type ObjectStorage, storeUnavailable } from "../registry/storage/object_storage.ts";

/** Reads single objects for questions that every request may ask. */
export class ObjectReader {
  readonly #storage: ObjectStorage;

  constructor(storage: ObjectStorage) {
    this.#storage = storage;
  }

  /**
   * Of the core group. As this server has it; only what it does not have is asked of the others, for it may be new. Rejects with StatusError
   * 503 when they do not answer.
   */
  async get(plural: string, namespace: string | undefined, name: string): Promise<StoredObject | undefined> {
    const key = objectKey({ group: "", plural }, namespace, name);
    try {
      return ((await this.#storage.get(key, true)) ?? (await this.#storage.get(key)))?.object;
    } catch (error) {
      if (!(error instanceof StoreError) || error.code !== "Unavailable") throw error;
      throw storeUnavailable(error);
    }
  }
}
