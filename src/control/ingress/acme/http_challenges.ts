/** Serves HTTP-01 challenges from the nodes, and verifies that they are reachable before the CA validates them. */
import { abortAfter, sleep } from "../../../env/clock.ts";
import { type HttpClient, readBodyText } from "../../../env/http.ts";
import { nameSuffix } from "../../../env/random.ts";
import { type Challenge, challengePath, challengeSecret } from "../../../ingress/managed_tls.ts";
import { ingressReadyCondition } from "../../../ingress/node_condition.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { ControlContext } from "../../context.ts";
import { isIpv6, isPrivate } from "../certificate_plan.ts";
import { mergeIntoSecret } from "../secret_data.ts";

export interface ChallengeNode {
  /** The address at which other nodes reach this node. */
  readonly address: string;
  readonly allAddresses: readonly string[];
}

/** The nodes that serve Ingresses. */
export function challengeNodes(nodes: readonly Observed<Node>[]): ChallengeNode[] {
  return nodes.flatMap(({ status: { conditions = [], addresses = [] } }) => {
    const isTrue = (type: string) => conditions.some((entry) => entry.type === type && entry.status === "True");
    const addressesOfType = (type: string) =>
      addresses.filter((entry) => entry.type === type).map(({ address }) => address);
    const allAddresses = [...addressesOfType("InternalIP"), ...addressesOfType("ExternalIP")];
    const [address] = allAddresses;
    return isTrue("Ready") && isTrue(ingressReadyCondition) && address !== undefined ? [{ address, allAddresses }] : [];
  });
}

export interface ChallengeOptions extends Pick<ControlContext, "client" | "clock" | "random"> {
  readonly http: HttpClient;
  readonly signal: AbortSignal;
  nodes(): readonly ChallengeNode[];
}

/**
 * The result of requesting a challenge from one address: "served", "unreachable", or the HTTP status of a wrong
 * response.
 */
type ProbeResult = "served" | "unreachable" | number;

const propagationTimeoutMs = 20_000;
const probeTimeoutMs = 3000;

/**
 * Publishes the challenges on the nodes, runs `action` while the nodes serve them, and then removes the
 * challenges.
 */
export async function whileServingChallenges<T>(
  options: ChallengeOptions,
  challenges: readonly Challenge[],
  action: () => Promise<T>,
): Promise<T> {
  const write = (value: (challenge: Challenge) => string | null) =>
    mergeIntoSecret(
      options.client,
      challengeSecret,
      Object.fromEntries(challenges.map((entry) => [`${entry.host}_${entry.token}`, value(entry)])),
    );
  await write(({ keyAuthorization }) => keyAuthorization);
  try {
    // All challenges are published in a single write, so it is enough to probe the first.
    const [first] = challenges;
    if (first !== undefined) await waitUntilServed(options, first);
    return await action();
  } finally {
    await write(() => null).catch(() => undefined);
  }
}

/**
 * Waits until the nodes serve the challenge. Throws if no node serves it and at least one node returns a wrong
 * response. An unreachable node is not an error, because the CA may still be able to reach that node.
 */
async function waitUntilServed(options: ChallengeOptions, challenge: Challenge): Promise<void> {
  const { clock, signal } = options;
  const deadlineMs = clock.monotonicMs() + propagationTimeoutMs;
  const results = await Promise.all(
    options.nodes().map(async ({ address }) => {
      for (;;) {
        const result = await probe(options, address, challenge);
        if (result === "served" || signal.aborted || clock.monotonicMs() >= deadlineMs) return { address, result };
        await sleep(clock, 200, signal);
      }
    }),
  );
  signal.throwIfAborted();
  const wrongResponse = results.find(({ result }) => typeof result === "number");
  if (wrongResponse !== undefined && !results.some(({ result }) => result === "served"))
    throw new Error(
      `port 80 of ${wrongResponse.address} does not serve the ACME challenge (HTTP status ${wrongResponse.result}): check whether another process or a LoadBalancer Service uses the port`,
    );
}

/**
 * Only a 404, or a 200 with the wrong body, shows that an address belongs to another server. Any other status may come
 * from a CDN in front of the cluster that blocks this probe but lets the CA through.
 */
const isOtherServer = (result: ProbeResult) => result === 200 || result === 404;

/** Finds out where the addresses of a host lead, by requesting a challenge through them. */
export async function destinationOf(
  options: ChallengeOptions,
  host: string,
  addresses: readonly string[],
): Promise<"cluster" | "otherServer" | "unknown"> {
  // The editor of an Ingress chooses its DNS records, and must not be able to probe private networks.
  if (addresses.some(isPrivate)) return "otherServer";
  const token = nameSuffix(options.random, 32);
  const challenge = { host, token, keyAuthorization: token };
  const results = await whileServingChallenges(options, [challenge], () =>
    Promise.all(addresses.map((address) => probe(options, address, challenge))),
  );
  if (results.includes("served")) return "cluster";
  return results.some(isOtherServer) ? "otherServer" : "unknown";
}

/** Whether a challenge for the host is served at an address that an administrator has chosen. */
export function isServedAt(options: ChallengeOptions, host: string, address: string): Promise<boolean> {
  const token = nameSuffix(options.random, 32);
  const challenge = { host, token, keyAuthorization: token };
  return whileServingChallenges(
    options,
    [challenge],
    async () => (await probe(options, address, challenge)) === "served",
  );
}

export interface Ipv6Problem {
  readonly host: string;
  readonly message: string;
  /**
   * True if another server responded at the address, which proves that the AAAA record is wrong. False if nothing
   * responded, which proves nothing, because this node may lack IPv6 connectivity.
   */
  readonly isConfirmed: boolean;
}

/** Checks that the AAAA records among `records` point to this cluster, because CAs prefer IPv6. */
export async function ipv6Problems(
  options: ChallengeOptions,
  records: ReadonlyMap<string, readonly string[]>,
): Promise<Ipv6Problem[]> {
  const token = nameSuffix(options.random, 32);
  const targets = [...records].flatMap(([host, addresses]) =>
    addresses.filter(isIpv6).map((address) => ({ host, token, keyAuthorization: token, address })),
  );
  if (targets.length === 0) return [];
  const check = async ({ address, ...challenge }: (typeof targets)[number]): Promise<Ipv6Problem[]> => {
    const { host } = challenge;
    const result = await probe(options, address, challenge);
    const record = `the AAAA record of ${host} (${address})`;
    if (result === "unreachable")
      return [
        {
          host,
          isConfirmed: false,
          message: `${record} is not reachable from this cluster, and the CA prefers IPv6: check the record`,
        },
      ];
    if (!isOtherServer(result)) return [];
    return [
      {
        host,
        isConfirmed: true,
        message: `${record} points to another server, and the CA prefers IPv6: change or remove the record`,
      },
    ];
  };
  return whileServingChallenges(options, targets, async () => (await Promise.all(targets.map(check))).flat());
}

async function probe(
  { http, clock }: ChallengeOptions,
  address: string,
  { host, token, keyAuthorization }: Challenge,
): Promise<ProbeResult> {
  const timeout = abortAfter(clock, probeTimeoutMs);
  const url = `http://${isIpv6(address) ? `[${address}]` : address}${challengePath}${token}`;
  try {
    const response = await http.fetch(url, { headers: { host }, redirect: "manual", signal: timeout.signal });
    return (await readBodyText(response.body, 1024).catch(() => "")) === keyAuthorization ? "served" : response.status;
  } catch {
    return "unreachable";
  } finally {
    timeout.cancel();
  }
}
