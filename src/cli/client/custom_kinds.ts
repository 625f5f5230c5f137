import { customKinds } from "../../client/rest/custom_kinds.ts";
import { discover } from "../../client/rest/discovery.ts";
import type { Cli } from "../cli.ts";

/**
 * Asks the server for the resources that are not built in, so that their words are known too: `get crontabs`, `apply` of one. Only done when a
 * word is met that nobody knows, or a category. Without an answer the built-in kinds are all there is.
 */
export async function discoverCustomKinds(cli: Cli): Promise<void> {
  const groups = await cli
    .session()
    .then(({ api }) => discover(api, "/apis"))
    .catch(() => []);
  cli.kinds.setCustom(customKinds(groups));
}
