/** Helpers for adding a node: the address to join, and summaries of join tokens. The functions here are pure. */
import type { JoinRole } from "../../../wherry_api/cluster/bootstrap_token.ts";
import type { Members } from "./members.ts";

/**
 * An agent is a worker node, and a server is a control-plane node. A witness is a Raft member that helps to form a
 * quorum but runs no pods.
 */
export const roles: readonly JoinRole[] = ["agent", "server", "witness"];

/**
 * Returns the server URL for the join command. In order of preference, that is:
 * - The page's origin, if it is the URL of a connected server.
 * - The HTTPS URL of any connected server.
 * - The page's origin as a last resort, although it may be a tunnel or an Ingress.
 */
export function serverUrl(members: Members | undefined, origin: string): string {
  const urls = (members?.members ?? []).flatMap(({ connected, clientUrls = [] }) => (connected ? clientUrls : []));
  return urls.includes(origin) ? origin : (urls.find((url) => url.startsWith("https://")) ?? origin);
}

export interface TokenSummary {
  readonly id: string;
  readonly roles: readonly JoinRole[];
  readonly expiresAt: string;
  readonly description: string;
}

/** Summarises a join token from its Secret's data. Returns undefined if the Secret is not a join token. */
export function tokenSummary(data: Readonly<Record<string, string>> = {}): TokenSummary | undefined {
  const field = (key: string) =>
    new TextDecoder().decode(Uint8Array.from(atob(data[key] ?? ""), (byte) => byte.charCodeAt(0)));
  const usageKey = "usage-bootstrap-wherry-join";
  const allowedRoles = roles.filter((role) => field(usageKey) === "true" || field(`${usageKey}-${role}`) === "true");
  if (allowedRoles.length === 0) return undefined;
  return {
    id: field("token-id"),
    roles: allowedRoles,
    expiresAt: field("expiration"),
    description: field("description"),
  };
}
