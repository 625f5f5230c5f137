import { StoreError } from "../../store/store.ts";
import type { StoredObject } from "../registry/object.ts";
import { objectKey } from "../registry/storage/keys.ts";
import { type ObjectStorage, storeUnavailable } from "../registry/storage/object_storage.ts";

/** Reads single objects for authentication, which any request may need. */
export class ObjectReader {
  readonly #storage: ObjectStorage;

  constructor(storage: ObjectStorage) {
    this.#storage = storage;
  }

  /**
   * Gets an object of the core group from the local store. If it is missing, which may mean that it is new, falls back
   * to a linearizable read. Rejects with StatusError 503 if there is no quorum.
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
