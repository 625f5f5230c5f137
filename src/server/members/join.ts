/**
 * Joins a server, a witness (which only votes in Raft) or an agent to a cluster. The joining node authenticates with a
 * token, and verifies the cluster by the CA hash in that token.
 */
import type { z } from "zod";
import {
  type BaseJoinResponse,
  type ClusterSettings,
  type JoiningMember,
  JoinSettings,
  type PrepareJoinRequest,
  ServerJoinResponse,
} from "../../api/cluster_service.ts";
import { sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { readBodyText } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { childAbortController } from "../../lib/abort.ts";
import { isPrivateIpv4 } from "../../lib/ipv4.ts";
import { type AssignedMembership, etcdScheme, type MemberDetails } from "../../store/cluster.ts";
import { memberFromJson, parseHexId } from "../../store/membership/members_file.ts";
import { caHash, type JoinRole, parseJoinToken } from "../../wherry_api/cluster/bootstrap_token.ts";
import type { Config } from "../config/config.ts";
import type { AgentJoinRequest } from "../tunnel/agent_protocol.ts";

const maxCaBytes = 64 * 1024;
const attemptTimeoutMs = 45_000;

/** The name and addresses that this server advertises to the other members. */
export function ownMemberDetails(config: Config): MemberDetails {
  return {
    name: config.nodeName,
    peerAddresses: [`${config.nodeIp}:${config.peerPort}`],
    // The API's URL must come first.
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

/** A failure to join that the user can fix. */
export class JoinError extends Error {
  override readonly name = "JoinError";
  /** The HTTP status of the server's rejection. */
  readonly status: number | undefined;

  constructor(message: string, status?: number) {
    super(message);
    this.status = status;
  }
}

/** A join request and the server that receives it. */
export interface JoinRequest<T> {
  readonly role: JoinRole;
  readonly server: string;
  readonly token: string | undefined;
  /** Defaults to the route for servers and witnesses. */
  readonly path?: string;
  readonly joiningNode: JoiningMember | AgentJoinRequest | PrepareJoinRequest;
  readonly responseSchema: z.ZodType<T>;
}

/**
 * Sends a join request to `server`, and retries while it is unreachable. Throws JoinError if the server rejects the
 * request, or if the token is for another cluster.
 */
export async function requestJoin<T>(
  { server, token: tokenText, role, path = "/wherry/v1/join", joiningNode, responseSchema }: JoinRequest<T>,
  env: Pick<Env, "httpClient" | "clock" | "log">,
  signal: AbortSignal,
): Promise<T> {
  const token = parseJoinToken(tokenText ?? "");
  if (token === undefined)
    throw new JoinError(
      `Cannot join ${server}: --token is ${tokenText === undefined ? "missing" : "not a join token"}. ` +
        `To create one, run wherry token create --role ${role} on a server of the cluster`,
    );
  const waitBeforeRetry = async (message: string, error: string, delayMs: number) => {
    env.log.warn(message, { server, error });
    await sleep(env.clock, delayMs, signal);
    if (signal.aborted) throw new JoinError(`Joining ${server} was cancelled`);
  };
  while (true) {
    let status: number;
    let body: string;
    const attempt = childAbortController(signal);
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
      // The CA matches the token, so TLS now authenticates the server.
      const response = await env.httpClient.fetch(`${server}${path}`, {
        method: "POST",
        headers: { authorization: `Bearer ${tokenText}`, "content-type": "application/json" },
        body: JSON.stringify(joiningNode),
        // A server's certificate lacks its private address until that is its node IP, but always has this name.
        tls: { caPem, ...(isPrivateIpv4(new URL(server).hostname) && { serverName: "kubernetes" }) },
        signal: attempt.signal,
      });
      status = response.status;
      body = await response.text();
    } catch (error) {
      if (error instanceof JoinError) throw error;
      await waitBeforeRetry("cannot reach the cluster to join; retrying", describeError(error), 2000);
      continue;
    } finally {
      timeout.cancel();
      attempt.abort();
    }
    if (status === 200) return parseJoinResponse(body, responseSchema, server);
    if (status === 401)
      throw new JoinError(
        `Cannot join ${server}: ${messageOf(body)}. To get a new token, run wherry token create --role ${role} on a server`,
      );
    // 503 and 429 are temporary: an election is in progress, or another server is joining.
    if (status !== 503 && status !== 429) throw new JoinError(`Cannot join ${server}: ${messageOf(body)}`, status);
    await waitBeforeRetry("the cluster cannot add a member yet; retrying", messageOf(body), 1000);
  }
}

/**
 * Checks the token without joining, and returns how this host must start. Undefined if the server cannot say, as with
 * an external etcd. Throws as `requestJoin` does.
 */
export function requestJoinSettings(
  { server, token, ...joiningNode }: Pick<JoinRequest<unknown>, "server" | "token"> & PrepareJoinRequest,
  env: Pick<Env, "httpClient" | "clock" | "log">,
  signal: AbortSignal,
): Promise<JoinSettings | undefined> {
  const request = { server, token, role: joiningNode.role, joiningNode, responseSchema: JoinSettings };
  return requestJoin({ ...request, path: "/wherry/v1/join?prepare" }, env, signal).catch((error: unknown) => {
    if (error instanceof JoinError && error.status === 404) return undefined;
    throw error;
  });
}

/** Fetches the CA certificate of `server` without verifying it. The caller must compare it with a known hash. */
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

/** Parses the join response. A parse failure is not retried, because every join request adds a member. */
function parseJoinResponse<T>(body: string, responseSchema: z.ZodType<T>, server: string): T {
  try {
    return responseSchema.parse(JSON.parse(body));
  } catch {
    // Omit the cause, because it may quote a secret.
    throw new JoinError(
      `Cannot join ${server}: this version does not understand its response. Run the same version of wherry on both hosts`,
    );
  }
}

/** Joins as a server. The request is rejected if this server's network settings differ from the cluster's. */
export function joinAsServer(
  config: Config & { readonly server: string },
  env: Pick<Env, "httpClient" | "clock" | "log">,
  publicKey: string,
  version: string,
  signal: AbortSignal,
): Promise<ServerJoinResponse> {
  const { server, token } = config;
  const { peerAddresses, clientUrls } = ownMemberDetails(config);
  const joiningNode: JoiningMember = {
    nodeName: config.nodeName,
    publicKey,
    version,
    peerAddresses: [...peerAddresses],
    clientUrls: [...clientUrls],
    role: "server",
    settings: settingsOf(config),
  };
  return requestJoin({ server, token, role: "server", joiningNode, responseSchema: ServerJoinResponse }, env, signal);
}

/**
 * Returns a warning if this join makes the number of voting members even, because an even number adds no fault
 * tolerance. Clusters with fewer than four servers get no warning.
 */
export function faultToleranceNotice({ members }: BaseJoinResponse): string | undefined {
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
    // The body is not a Status, so it is shown unchanged.
  }
  return body.slice(0, 500);
}

/** Describes the first setting in which a server differs from the cluster; undefined if all match. */
export function describeSettingsMismatch(own: ClusterSettings, cluster: ClusterSettings): string | undefined {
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

export function membershipOf({ clusterId, memberId, members }: BaseJoinResponse): AssignedMembership {
  return {
    clusterId: parseHexId(clusterId),
    memberId: parseHexId(memberId),
    members: members.map(memberFromJson),
  };
}
