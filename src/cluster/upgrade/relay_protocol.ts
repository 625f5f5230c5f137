/** Stops an upgrade after which the servers could not talk to their relay. */
import type { Client } from "../../client/client.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { relayConfigMap } from "../../wherry_api/networking/relay.ts";
import { readRelay } from "../../wherry_api/networking/relay_config.ts";

/** `protocol` is what the new executable declares. The stored format `relay` stops a version that declares none. */
export async function whyRelayWouldBeLost(client: Client, protocol: number | undefined): Promise<string | undefined> {
  if (protocol === undefined) return undefined;
  const { relay } = readRelay(await client.get(configMapKind, relayConfigMap).catch(ignoreNotFound));
  if (relay === undefined || relay.protocols.includes(protocol)) return undefined;
  return `nothing was changed, because the new version needs version ${protocol} of the relay's link, which the relay at ${relay.address} (Wherry ${relay.version}) does not speak. Upgrade one release at a time, and after each one upgrade the relay: wherry setup USER@${relay.address} --role relay`;
}
