/**
 * Adapts a RestClient to the Transport interface, so that the typed Client can use the RestClient's credentials,
 * impersonation and timeouts.
 */

import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { parseJson } from "../../lib/json/text.ts";
import { httpMethodByVerb, pathOf } from "../http_transport.ts";
import type { Transport, TransportEvent } from "../transport.ts";
import type { RestClient } from "./api_connection.ts";

export function connectionTransport(api: RestClient): Transport {
  return {
    send: (call, signal) =>
      api.json(
        {
          method: httpMethodByVerb[call.verb],
          path: pathOf(call),
          query: Object.entries(call.query ?? {}),
          body: call.body,
          ...(call.patchType === undefined ? {} : { contentType: call.patchType }),
        },
        signal,
      ),
    async *watch(call, signal) {
      const query = Object.entries({ ...call.query, watch: "true" });
      const decoder = new TextDecoder();
      let partialLine = "";
      try {
        for await (const chunk of await api.stream({ method: "GET", path: pathOf(call), query }, signal)) {
          const lines = (partialLine + decoder.decode(chunk, { stream: true })).split("\n");
          partialLine = lines.pop() ?? "";
          for (const line of lines.filter((text) => text !== "")) {
            // Safe cast: the server sends only watch events here.
            const event = parseJson(line) as TransportEvent | { readonly type: "ERROR"; readonly object: unknown };
            if (event.type === "ERROR") throw parseStatusError(500, JSON.stringify(event.object));
            yield event;
          }
        }
      } catch (error) {
        if (!signal.aborted) throw error;
      }
    },
  };
}
