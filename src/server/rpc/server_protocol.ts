/**
 * The format of RPC requests between servers. Servers of different releases call each other, so parameters may be
 * added, but never changed or removed.
 */
import { z } from "zod";

export const rpcPath = "/wherry/v1/rpc";

/**
 * The query parameters of a request, which name the target node and the purpose. The request's signature covers the
 * query, the method and the body.
 */
export const ServerCall = z.discriminatedUnion("purpose", [
  z.object({
    purpose: z.literal("operation"),
    node: z.string(),
    operation: z.string(),
    // The permission level of the original caller.
    access: z.enum(["admins", "servers"]),
  }),
  /** Upgrades the connection to a tunnel, which carries one stream of the type in `purpose`. */
  z.object({ purpose: z.enum(["logs", "exec", "attach", "portForward"]), node: z.string() }),
  /** A request to the kubelet's HTTP API. */
  z.object({ purpose: z.literal("kubelet"), node: z.string(), path: z.string().startsWith("/") }),
  /** A forwarded Kubernetes API request. A server with a full disk sends its components' requests to another server. */
  z.object({
    purpose: z.literal("api"),
    user: z.string(),
    group: z.string().exactOptional(),
    path: z.string().startsWith("/"),
  }),
]);
export type ServerCall = z.infer<typeof ServerCall>;

export const urlOfCall = (server: string, call: ServerCall): URL =>
  new URL(`${server}${rpcPath}?${new URLSearchParams(call)}`);
