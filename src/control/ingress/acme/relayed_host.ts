/** Checks that the CA can reach a host through the relay. See "The relay" in DESIGN.md. */
import { tokenProblem } from "../../../ingress/checks/token_visit.ts";
import type { RelayInfo, RelayRecord } from "../../../wherry_api/networking/relay.ts";
import { mainRelayIp } from "../../../wherry_api/networking/relay_check.ts";
import { isIpv6, isPrivate } from "../certificate_plan.ts";
import { type ChallengeOptions, destinationOf, isServedAt } from "./http_challenges.ts";
import type { HostCheck } from "./validation.ts";

interface RelayedHost {
  readonly host: string;
  /** What this server's resolver answers. */
  readonly addresses: readonly string[];
}

const isLocal = (address: string) => isPrivate(address) || /^f[cde][\da-f]{2}:/.test(address);

/** Returns undefined if the relay plays no part for the host. */
export async function checkRelayedHost(
  options: ChallengeOptions,
  { relay, isActive, published }: RelayInfo,
  { host, addresses }: RelayedHost,
): Promise<HostCheck | undefined> {
  if (relay === undefined) return undefined;
  if (!published.domains.some(({ domain }) => domain === host)) {
    if (!addresses.some((address) => relay.ips.includes(address))) return undefined;
    return {
      problem: `${host} resolves to the relay, but is not published there. An administrator can publish it with "wherry deploy --relay ${host}"`,
    };
  }
  const relayIps = relay.ips.join(", ");
  if (addresses.length === 0) {
    const type = relay.ips.every(isIpv6) ? "AAAA" : "A";
    const problem = `${host} has no address in DNS yet: create an ${type} record that points to the relay (${relayIps})`;
    return { problem, lacksDnsRecords: true };
  }
  const obstacle = isActive ? await relayObstacle(options, relay, host) : "this restored cluster does not dial it";
  if (obstacle !== undefined)
    return {
      problem: `${host} waits for the relay, because ${obstacle}. For the cause, an administrator can run "wherry relay status"`,
      waitsForRelay: true,
    };
  // With split DNS, the local resolver answers with a server's address, and says nothing about the public record.
  const nodeAddresses = options.nodes().flatMap(({ allAddresses }) => allAddresses);
  const others = addresses.filter((one) => !relay.ips.includes(one) && !isLocal(one) && !nodeAddresses.includes(one));
  const validation = {
    addresses: others,
    isRelayed: true,
    advice: [`The public DNS record of ${host} must point to the relay (${relayIps})`],
  };
  const foreign = others.filter((address) => !isIpv6(address));
  if (foreign.length === 0) return validation;
  const destination = await destinationOf(options, host, foreign);
  if (destination !== "otherServer") return { ...validation, isUnproven: destination === "unknown" };
  return { problem: `${host} resolves to ${foreign.join(", ")}, but its relay is at ${relayIps}: change its A record` };
}

/** The token comes first, because it needs no write, and a relay can be down for days. */
async function relayObstacle(options: ChallengeOptions, relay: RelayRecord, host: string): Promise<string | undefined> {
  const address = mainRelayIp(relay.ips) ?? relay.address;
  const passes = (await tokenProblem(options, { address })) === undefined && (await isServedAt(options, host, address));
  return passes ? undefined : `port 80 of ${address} does not pass its challenge`;
}
