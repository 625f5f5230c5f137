/** The HTTP requests between servers. Releases call each other, so parameters may only be added. */
import { z } from "zod";

export const rpcPath = "/wherry/v1/rpc";

/** The query of a request. It names the node and the purpose, and is signed with the method and the body. */
export const ServerCall = z.discriminatedUnion("purpose", [
  z.object({
    purpose: z.literal("operation"),
    node: z.string(),
    operation: z.string(),
    access: z.enum(["admins", "servers"]),
  }),
  /** Upgrades the connection to a tunnel, which carries one stream of that type. */
  z.object({ purpose: z.enum(["logs", "exec", "attach", "portForward"]), node: z.string() }),
  /** A request to the kubelet's HTTP API. */
  z.object({ purpose: z.literal("kubelet"), node: z.string(), path: z.string().startsWith("/") }),
  /** An API request of a component of a server whose disk is full. */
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
