import { customKinds } from "../../client/rest/custom_kinds.ts";
import { discover } from "../../client/rest/discovery.ts";
import type { Cli } from "../cli.ts";

/**
 * Discovers custom resources, so that commands such as `get crontabs` can resolve them. Called only if the user names
 * an unknown resource type or a category. If discovery fails, only the built-in kinds are available.
 */
export async function discoverCustomKinds(cli: Cli): Promise<void> {
  const groups = await cli
    .session()
    .then(({ api }) => discover(api, "/apis"))
    .catch(() => []);
  cli.kinds.setCustom(customKinds(groups));
}
