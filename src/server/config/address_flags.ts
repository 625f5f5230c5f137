/** The flags of `wherry up` for the names and addresses by which clients reach the API. */

import { z } from "zod";
import { cidrsOverlap } from "../../lib/ipv4.ts";
import { isValidSan } from "../../wherry_api/cluster/tls_san.ts";
import type { NetworkSettings } from "./network_flags.ts";
import { isValidEndpointAddress } from "./reachable_address.ts";
import { ConfigError, ipv4, type Setting, stringList } from "./settings.ts";

export const addressFlags: readonly Setting[] = [
  { name: "tls-san", value: "NAME", help: "Additional DNS name or IP address for the API server's certificate" },
  {
    name: "api-address",
    value: "IP",
    help: "Floating address of the API, held by one healthy server; an unused address on the servers' subnet, the same on every server",
    defaultDescription: "none",
  },
];

const sanSchema = z
  .string()
  .trim()
  .toLowerCase()
  .refine(
    isValidSan,
    "must be DNS names or IP addresses without a scheme or port, such as api.example.com or 192.0.2.10",
  );

export const addressFlagSchemas = {
  "tls-san": stringList.pipe(z.array(sanSchema)).default([]),
  "api-address": ipv4.optional(),
};

const FlagValues = z.object(addressFlagSchemas);

export interface AddressSettings {
  readonly tlsSans?: readonly string[];
  readonly apiAddress?: string | undefined;
}

/** Converts the flag values into address settings. Throws ConfigError if they are invalid. */
export function addressSettingsOf(
  values: z.infer<typeof FlagValues> & { readonly "bind-address": string },
  { clusterCidr, serviceCidr, loadBalancerPool }: NetworkSettings,
  sourceOf: (name: string) => string,
): AddressSettings {
  const { "tls-san": tlsSans, "api-address": apiAddress } = values;
  if (apiAddress === undefined) return { tlsSans };
  const apiAddressError = (why: string) => new ConfigError(`${sourceOf("api-address")} ${apiAddress} ${why}`);
  const advice = "choose an unused address on the servers' subnet";
  if (!isValidEndpointAddress(apiAddress))
    throw apiAddressError(`is a loopback, link-local, multicast or zero address: ${advice}`);
  for (const cidr of [clusterCidr, serviceCidr])
    if (cidrsOverlap(cidr, `${apiAddress}/32`))
      throw apiAddressError(`is in the cluster's internal range ${cidr}: ${advice}`);
  if (loadBalancerPool?.overlaps(`${apiAddress}/32`))
    throw apiAddressError("is in --load-balancer-pool, so a Service could take it: choose an address outside the pool");
  if (values["bind-address"] !== "0.0.0.0")
    throw apiAddressError(`needs the API server to listen on all addresses: remove ${sourceOf("bind-address")}`);
  return { tlsSans, apiAddress };
}
