/** Asks a node whether it can use WireGuard. A join and `wherry doctor --wireguard` request this check. */
import { z } from "zod";

const TrialPeer = z.object({ node: z.string(), via: z.ipv4(), publicKey: z.base64().length(44) });
export type TrialPeer = z.infer<typeof TrialPeer>;

/** An empty request changes nothing on the node. */
export const WireguardCheckRequest = z.object({
  /** Generates the node's key if it has none. */
  wantsKey: z.boolean().optional(),
  /** Tries a handshake with these nodes, which must get the same request meanwhile. No pod traffic moves. */
  peers: z.array(TrialPeer).optional(),
});
export type WireguardCheckRequest = z.infer<typeof WireguardCheckRequest>;

export const WireguardCheck = z.object({
  /** What the host lacks, as the rest of a sentence that starts with the node. */
  problem: z.string().optional(),
  publicKey: z.string().optional(),
  /** The peers with which a handshake has succeeded. */
  reached: z.array(z.string()).optional(),
});
export type WireguardCheck = z.infer<typeof WireguardCheck>;
