/** Changes the list of what passes through the relay. */
import { serviceKind } from "../../kinds/core/service.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { RelayInfo } from "../../wherry_api/networking/relay.ts";
import {
  changeProblem,
  noRelayProblem,
  type PublishedChange,
  withChange,
} from "../../wherry_api/networking/relay_change.ts";
import { findPortPublisher } from "../../wherry_api/networking/relay_ports.ts";
import { type RecordContext, updateRelay } from "./record.ts";

export async function changePublished(context: RecordContext, change: PublishedChange): Promise<RelayInfo> {
  const { owner, add } = change;
  if (owner !== undefined && add !== undefined && add.ports.length > 0) {
    const { items } = await context.client.listAll(serviceKind, { namespace: owner.namespace });
    for (const port of add.ports) {
      const { problem } = findPortPublisher(items, owner.app, port);
      if (problem !== undefined) throw new StatusError(422, "Invalid", problem);
    }
  }
  return updateRelay(context, (stored) => {
    const problem = stored.relay === undefined ? noRelayProblem : changeProblem(stored.published, change);
    if (problem !== undefined) throw new StatusError(422, "Invalid", problem);
    return { ...stored, published: withChange(stored.published, change) };
  });
}
