import { StoreError } from "../../store/store.ts";
import type { StoredObject } from "../registry/object.ts";
import { objectKey } from "../registry/storage/keys.ts";
import { type ObjectStorage, storeUnavailable } from "../registry/storage/object_storage.ts";

/**
 * Reads the objects that authentication depends on, such as ServiceAccounts and Secrets. Any API request may need such
 * a read, so this server's local copy of the store is used where possible.
 */
export class ObjectReader {
  readonly #storage: ObjectStorage;

  constructor(storage: ObjectStorage) {
    this.#storage = storage;
  }

  /**
   * Gets an object of the core API group from the local copy. If the object is not there, retries with a linearizable
   * read, because a new object may not have been replicated yet. Throws StatusError 503 if that read fails for lack of
   * a quorum.
   */
  async get(plural: string, namespace: string | undefined, name: string): Promise<StoredObject | undefined> {
    const key = objectKey({ group: "", plural }, namespace, name);
    try {
      return ((await this.#storage.get(key, /* serializable */ true)) ?? (await this.#storage.get(key)))?.object;
    } catch (error) {
      if (!(error instanceof StoreError) || error.code !== "Unavailable") throw error;
      throw storeUnavailable(error);
    }
  }
}
