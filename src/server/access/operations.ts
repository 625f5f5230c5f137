/** The node operations that tell which connections an app's limits would close, and which they have refused. */
import { z } from "zod";

const Connection = z.object({
  /** The address and the port, such as "587/TCP", that the pod connected to. */
  address: z.string(),
  port: z.string(),
  /** The address that the node forwarded the connection to, or else `address`. */
  endpoint: z.string(),
});
export type Connection = z.infer<typeof Connection>;

export const recentConnectionsOperation = {
  name: "recent-connections",
  allowed: "servers",
  request: z.object({ namespace: z.string() }),
  result: z.object({ items: z.array(Connection) }),
} as const;

export const refusedConnectionsOperation = {
  name: "refused-connections",
  allowed: "servers",
  request: z.object({}),
  result: z.object({
    items: z.array(Connection.extend({ namespace: z.string(), source: z.string(), secondsAgo: z.number() })),
  }),
} as const;
