/** The leader's part in ending the invitation of a user who removes their own app. */
import { Informer } from "../../client/informer.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { roleBindingKind } from "../../kinds/rbac/role_binding.ts";
import type { AccessContext } from "./api_location.ts";
import { endingSelector } from "./bindings.ts";

const retryMs = 2000;

export function endMarkedBindings(
  context: Pick<AccessContext, "api" | "clock" | "random" | "log">,
  client: RestClient,
  signal: AbortSignal,
): Promise<void> {
  const select = { labelSelector: endingSelector };
  const bindings = new Informer(roleBindingKind, { ...context, client: context.api.admin, select });
  bindings.on({
    add: async ({ metadata }) => {
      for (; !signal.aborted; await sleep(context.clock, retryMs, signal))
        try {
          return await (await import("./app_removal.ts")).endAfterRemoval(context, client, metadata, signal);
        } catch (error) {
          context.log.debug("cannot end an invitation; retrying", { error: describeError(error) });
        }
    },
  });
  return bindings.run(signal);
}
