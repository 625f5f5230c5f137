/** Where clients reach the cluster's servers. */
import * as z from "zod/mini";

/** Accepts GET from every user, and needs no quorum. */
export const serverAddressesPath = "/wherry/v1/addresses";

export const ServerAddresses = z.object({
  /** The API's addresses as HOST:PORT, sorted. They include servers that are down, and names that may not resolve. */
  addresses: z.array(z.string()),
  /** The IP address of `--api-address`. */
  floatingAddress: z.optional(z.string()),
});
export type ServerAddresses = z.infer<typeof ServerAddresses>;
