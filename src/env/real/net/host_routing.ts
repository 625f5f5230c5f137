import { lookup } from "node:dns/promises";
import { run } from "../host/run_tool.ts";

/** The IPv4 address of a hostname or an IP. Undefined if it has none. */
export const resolveIpv4 = (host: string): Promise<string | undefined> =>
  lookup(host, { family: 4 }).then(
    ({ address }) => address,
    () => undefined,
  );

/** The source address of this host's route to `address`. Undefined if there is no route. */
export async function sourceAddressTo(address: string): Promise<string | undefined> {
  return /\bsrc (\S+)/.exec((await run("ip", ["-4", "route", "get", address])).stdout)?.[1];
}
