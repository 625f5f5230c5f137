import { Service } from "../kinds/core/service.ts";
import { checkMessage } from "../kinds/machinery/check.ts";
import { objectKey } from "./registry/storage/keys.ts";
import type { ObjectStorage } from "./registry/storage/object_storage.ts";

const services = { group: "", plural: "services" };

/** Resolves a Service to the address that the API server uses to call admission and conversion webhooks. */
export class ServiceResolver {
  readonly #storage: ObjectStorage;

  constructor(storage: ObjectStorage) {
    this.#storage = storage;
  }

  /**
   * Returns the ClusterIP and port, such as "10.43.17.4:443". Throws an Error with Kubernetes' message if the Service
   * cannot be used.
   */
  async addressOf(namespace: string, name: string, port: number): Promise<string> {
    const entry = await this.#storage.get(objectKey(services, namespace, name));
    if (entry === undefined) throw new Error(`service "${name}" not found`);
    const { spec = {} } = checkMessage(Service, entry.object).object;
    if (spec.type === "ExternalName") return `${spec.externalName ?? ""}:${port}`;
    if (!spec.clusterIP || spec.clusterIP === "None") throw new Error('cannot route to service with ClusterIP "None"');
    if (!spec.ports?.some((each) => each.port === port))
      throw new Error(`no service port ${port} found for service "${name}"`);
    return `${spec.clusterIP}:${port}`;
  }
}
