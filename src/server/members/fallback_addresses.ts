/**
 * Adds fallback addresses for connecting to the other cluster members: the member's hostname, and the host in --server.
 * These let the members find each other even if all recorded addresses become stale at once, for example after a router
 * is replaced. Trying a wrong address is harmless, because a member is identified by its key.
 */
import type { PeerLink, PeerTarget } from "../../env/peer_link.ts";

export interface FallbackAddressOptions {
  readonly peerPort: number;
  /** The value of --server, such as "https://192.0.2.7:6443". It is used at every start, not only for the join. */
  readonly server: string | undefined;
}

export function linkWithFallbackAddresses(link: PeerLink, fallbacks: FallbackAddressOptions): PeerLink {
  return {
    async open(options, handler) {
      const network = await link.open(options, handler);
      return {
        get port() {
          return network.port;
        },
        setPeers: (peers) => network.setPeers(peers.map((peer) => withFallbackAddresses(peer, fallbacks))),
        send: (to, frame) => network.send(to, frame),
        queuedBytes: (to) => network.queuedBytes(to),
        status: () => network.status(),
        close: () => network.close(),
      };
    },
  };
}

export function withFallbackAddresses(peer: PeerTarget, { peerPort, server }: FallbackAddressOptions): PeerTarget {
  const { addresses, name } = peer;
  // A peer without an address is behind NAT, and opens the connection itself.
  if (addresses.length === 0) return peer;
  const knownPort = addresses[0]?.split(":").at(-1) ?? peerPort;
  const fallbackAddresses = [
    ...(name ? [`${name}:${knownPort}`] : []),
    ...(server === undefined ? [] : [`${new URL(server).hostname}:${knownPort}`]),
  ];
  return { ...peer, addresses: [...new Set([...addresses, ...fallbackAddresses])] };
}
