import { ignoreForbiddenOrNotFound } from "../../apps/model/record/store.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { ServerAddresses, serverAddressesPath } from "../../wherry_api/cluster/server_addresses.ts";

/** The address of `--api-address`, which also carries domains and published ports. */
export async function readFloatingAddress(api: RestClient): Promise<string | undefined> {
  const answer = await api.json({ method: "GET", path: serverAddressesPath }).catch(ignoreForbiddenOrNotFound);
  return ServerAddresses.safeParse(answer).data?.floatingAddress;
}
