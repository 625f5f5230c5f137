import { StoreError } from "../../store/store.ts";
import type { StoredObject } from "../registry/object.ts";
import { objectKey } from "../registry/storage/keys.ts";
import { type ObjectStorage, storeUnavailable } from "../registry/storage/object_storage.ts";

/**
 * Reads the objects that authentication depends on, such as ServiceAccounts and Secrets. Reads are local where
 * possible, because any request may trigger one.
 */
export class ObjectReader {
  readonly #storage: ObjectStorage;

  constructor(storage: ObjectStorage) {
    this.#storage = storage;
  }

  /**
   * Gets an object of the core group from this server's local copy of the store. If the object is missing there, it may
   * just have been created, so a linearizable read follows. Throws StatusError 503 if that read finds no quorum.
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
