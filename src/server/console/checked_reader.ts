import type { ReadCheck } from "../../api/stats_service.ts";
import type { Client } from "../../client/client.ts";
import type { ObjectReader } from "../../ingress/closed_routes.ts";

/**
 * Returns a reader that calls `check` before every read. `check` throws if the user lacks permission, so the reader
 * reveals nothing that the user could not read through the API.
 */
export function authorizingReader(client: Pick<Client, "list" | "get">, check: ReadCheck): ObjectReader {
  return {
    async list(kind, namespace) {
      const scope = namespace === undefined ? {} : { namespace };
      check({ verb: "list", group: kind.group, resource: kind.plural, ...scope });
      return (await client.list(kind, { ...scope, resourceVersion: "0" })).items;
    },
    async get(kind, namespace, name) {
      check({ verb: "get", group: kind.group, resource: kind.plural, namespace, name });
      return client.get(kind, { namespace, name });
    },
  };
}
