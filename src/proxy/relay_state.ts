import type { PublishedList, Roster } from "../relay/roster.ts";

export type { Roster };

/** The Unix socket in the proxy's directory on which the API server accepts the relay's visitors. */
export const relayedApiSocketName = "api.sock";

/** What a server's proxy needs to serve visitors through the relay (`src/relay/DESIGN.md`). */
export interface RelayState {
  /** The host name or IP address to dial at port 443. A name is resolved at each dial. */
  readonly address: string;
  /** The base64 of the relay's SubjectPublicKeyInfo, which the control link is pinned to. */
  readonly relayKey: string;
  /** The cluster's private key for the relay (Ed25519, PKCS #8 in PEM). */
  readonly clusterKey: string;
  /** This server's entry in `roster.servers`. */
  readonly server: string;
  readonly roster: Roster;
  /** All that is published. `domains` and `ports` are the part that this server serves. */
  readonly list: PublishedList;
  /** Exact names in lower case. */
  readonly domains: readonly string[];
  /** The routes under those names that belong to an app for which the name is not published. They answer 404. */
  readonly privateRoutes?: readonly PrivateRoute[];
  readonly ports: readonly RelayedPort[];
  /** Set while the node starts, shuts down, is being removed or lacks the quorum. Other servers then come first. */
  readonly isStandby?: true;
}

export interface PrivateRoute {
  readonly domain: string;
  /** The `key` of the `HttpRoute`. */
  readonly key: string;
}

export interface RelayedPort {
  /** The TCP port on the relay. */
  readonly port: number;
  /** Where the server connects for a visitor. */
  readonly target: { readonly address: string; readonly port: number };
  /** Lists of IPv4 and IPv6 CIDRs. A visitor must be in every list. */
  readonly allowLists: readonly (readonly string[])[];
  /** Marks the API's port, which leads to `relayedApiSocketName` instead of `target`, with the visitor's address. */
  readonly isApi?: true;
}
