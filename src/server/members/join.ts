/**
 * Joins a server, a witness or an agent to a cluster. The new member authenticates with a token, and verifies the cluster by the
 * CA hash in that token.
 */
import type { z } from "zod";
import { type ClusterSettings, JoinGrant, type JoiningMember, type MemberGrant } from "../../api/cluster_service.ts";
import { sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { readBodyText } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { caHash, type JoinRole, parseJoinToken } from "../../kinds/core/bootstrap_token.ts";
import { abortedWith } from "../../lib/abort.ts";
import { etcdScheme, type MemberDetails, type MemberSlot } from "../../store/cluster.ts";
import { readIdText, readMemberText } from "../../store/membership/members_file.ts";
import type { Config } from "../process/config.ts";
import type { AgentJoinRequest } from "../tunnel/agent_protocol.ts";

const maxCaBytes = 64 * 1024;
const attemptTimeoutMs = 45_000;

/** What a server says of itself to the others. */
export function ownMemberDetails(config: Config): MemberDetails {
  return {
    name: config.nodeName,
    peerAddresses: [`${config.nodeIp}:${config.peerPort}`],
    // The first one is the API's.
    clientUrls: [
      `https://${config.nodeIp}:${config.httpsListenPort}`,
      ...(config.etcdPort === undefined ? [] : [`${etcdScheme}//${config.nodeIp}:${config.etcdPort}`]),
    ],
  };
}

export function settingsOf(config: Config): ClusterSettings {
  const { clusterCidr, serviceCidr, nodePortRange, clusterDomain, clusterDns, apiAddress } = config;
  const serviceNodePortRange = `${nodePortRange.from}-${nodePortRange.to}`;
  return { clusterCidr, serviceCidr, serviceNodePortRange, clusterDomain, clusterDns, apiAddress };
}

/** Raised when a server cannot join: the person who started it can do something about it. */
export class JoinError extends Error {
  override readonly name = "JoinError";
}

/** What a joining process says to the cluster, and where. */
export interface JoinRequest<T> {
  readonly role: JoinRole;
  readonly server: string;
  readonly token: string | undefined;
  /** Default: that of servers and witnesses. */
  readonly path?: string;
  readonly applicant: JoiningMember | AgentJoinRequest;
  readonly answer: z.ZodType<T>;
}

/**
 * Asks the server at `server` for a place in its cluster, and waits while it cannot be reached. Throws JoinError when it refuses, and
 * when it is not the one that the token is of.
 */
export async function requestJoin<T>(
  { server, token: text, role, path = "/wherry/v1/join", applicant, answer }: JoinRequest<T>,
  env: Pick<Env, "httpClient" | "clock" | "log">,
  signal: AbortSignal,
): Promise<T> {
  const token = parseJoinToken(text ?? "");
  if (token === undefined)
    throw new JoinError(
      `Cannot join ${server}: --token is ${text === undefined ? "missing" : "not a join token"}. ` +
        `To create one, run wherry token create --role ${role} on a server of the cluster`,
    );
  const again = async (why: string, error: string, delayMs: number) => {
    env.log.warn(why, { server, error });
    await sleep(env.clock, delayMs, signal);
    if (signal.aborted) throw new JoinError(`Joining ${server} was cancelled`);
  };
  while (true) {
    let status: number;
    let body: string;
    const attempt = abortedWith(signal);
    const timeout = env.clock.schedule(attemptTimeoutMs, () =>
      attempt.abort(new Error(`no response within ${attemptTimeoutMs / 1000} s`)),
    );
    try {
      const caPem = await fetchCa(server, env, attempt.signal);
      if (caHash(caPem) !== token.caSha256)
        throw new JoinError(
          `Cannot join ${server}: the token is for a different cluster (the server's CA does not match the token). ` +
            "Check the address. If the cluster was re-created, create a new token on it",
        );
      // Trusted from here on: only the holder of that authority's key can answer.
      const response = await env.httpClient.fetch(`${server}${path}`, {
        method: "POST",
        headers: { authorization: `Bearer ${text}`, "content-type": "application/json" },
        body: JSON.stringify(applicant),
        tls: { caPem },
        signal: attempt.signal,
      });
      status = response.status;
      body = await response.text();
    } catch (error) {
      if (error instanceof JoinError) throw error;
      await again("cannot reach the cluster to join; retrying", describeError(error), 2000);
      continue;
    } finally {
      timeout.cancel();
      attempt.abort();
    }
    if (status === 200) return readGrant(body, answer, server);
    if (status === 401)
      throw new JoinError(
        `Cannot join ${server}: ${messageOf(body)}. To get a new token, run wherry token create --role ${role} on a server`,
      );
    // The cluster is busy electing, or another server joins just now.
    if (status !== 503 && status !== 429) throw new JoinError(`Cannot join ${server}: ${messageOf(body)}`);
    await again("the cluster cannot add a member yet; retrying", messageOf(body), 1000);
  }
}

/** The CA that `server` presents. It is not verified, so compare it with a known hash. */
export async function fetchCa(server: string, env: Pick<Env, "httpClient">, signal: AbortSignal): Promise<string> {
  const response = await env.httpClient.fetch(`${server}/cacerts`, { tls: { insecureSkipVerify: true }, signal });
  const caPem = await readBodyText(response.body, maxCaBytes);
  if (response.status >= 500) throw new Error(`/cacerts returned HTTP status ${response.status}`);
  if (!response.ok)
    throw new JoinError(
      `Cannot join ${server}: /cacerts returned HTTP status ${response.status}, so this is not a Wherry server. Check the address`,
    );
  return caPem;
}

/** Not asked for again when it cannot be read: each time a place is made. */
function readGrant<T>(body: string, answer: z.ZodType<T>, server: string): T {
  try {
    return answer.parse(JSON.parse(body));
  } catch {
    // Not with the cause: it may quote what is secret.
    throw new JoinError(
      `Cannot join ${server}: this version does not understand its response. Run the same version of wherry on both hosts`,
    );
  }
}

/** As a server; refused too when its settings are not the cluster's. */
export function joinAsServer(
  config: Config & { readonly server: string },
  env: Pick<Env, "httpClient" | "clock" | "log">,
  publicKey: string,
  version: string,
  signal: AbortSignal,
): Promise<JoinGrant> {
  const { server, token } = config;
  const { peerAddresses, clientUrls } = ownMemberDetails(config);
  const applicant: JoiningMember = {
    nodeName: config.nodeName,
    publicKey,
    version,
    peerAddresses: [...peerAddresses],
    clientUrls: [...clientUrls],
    role: "server",
    settings: settingsOf(config),
  };
  return requestJoin({ server, token, role: "server", applicant, answer: JoinGrant }, env, signal);
}

/** Advice for a server that has just made the number of voting members even; undefined if none is needed. */
export function faultToleranceNotice({ members }: MemberGrant): string | undefined {
  const count = members.length;
  if (count % 2 === 1 || members.filter(({ role }) => role !== "witness").length < 4) return undefined;
  const tolerated = count / 2 - 1;
  return (
    `this server adds no fault tolerance: ${count} voting members tolerate the loss of ${tolerated}, as ${count - 1} do. ` +
    "Add another server, or run this host as an agent instead (wherry up --agent)"
  );
}

function messageOf(body: string): string {
  try {
    const status: unknown = JSON.parse(body);
    if (typeof status === "object" && status !== null && "message" in status) return String(status.message);
  } catch {
    // Not ours: shown as it is.
  }
  return body.slice(0, 500);
}

/** How a server's own settings are not the cluster's, to who started it; undefined when they are. */
export function settingsMismatch(own: ClusterSettings, cluster: ClusterSettings): string | undefined {
  const flags = {
    clusterCidr: "--cluster-cidr",
    serviceCidr: "--service-cidr",
    serviceNodePortRange: "--service-node-port-range",
    clusterDomain: "--cluster-domain",
    clusterDns: "--cluster-dns",
    apiAddress: "--api-address",
  };
  for (const key of [
    "clusterCidr",
    "serviceCidr",
    "serviceNodePortRange",
    "clusterDomain",
    "clusterDns",
    "apiAddress",
  ] as const)
    if (cluster[key] !== undefined && own[key] !== undefined && cluster[key] !== own[key])
      return `this server has ${flags[key]} ${own[key]}, but the cluster has ${cluster[key]}. Start this server with ${flags[key]} ${cluster[key]}`;
  return undefined;
}

export function membershipOf({ clusterId, memberId, members }: MemberGrant): MemberSlot {
  return {
    clusterId: readIdText(clusterId),
    memberId: readIdText(memberId),
    members: members.map(readMemberText),
  };
}
