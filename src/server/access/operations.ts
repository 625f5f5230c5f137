/** The node operations for accounts: the connections that an app's limits close, and the end of a user's commands. */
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

export const killCommandsOperation = {
  name: "kill-commands",
  allowed: "servers",
  request: z.object({
    accountId: z.string(),
    loginId: z.string().optional(),
    keptNamespaces: z.array(z.string()).readonly().optional(),
  }),
  result: z.object({ processes: z.number() }),
} as const;

export const refusedConnectionsOperation = {
  name: "refused-connections",
  allowed: "servers",
  request: z.object({}),
  result: z.object({
    items: z.array(Connection.extend({ namespace: z.string(), source: z.string(), secondsAgo: z.number() })),
  }),
} as const;
