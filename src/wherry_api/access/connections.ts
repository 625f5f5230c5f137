/** The connections that an app's limits close: the published ports that they can open, and what they have refused. */
import * as z from "zod/mini";
import { fieldOf, listAt } from "../../lib/record.ts";
import { localPortsOf, portIn } from "../networking/local_ports.ts";
import { containersOfSpec } from "./host_access.ts";

/** GET returns `RefusedConnections`. Parameter: `namespace` (default: all). */
export const refusedConnectionsPath = "/wherry/v1/refused-connections";

export const RefusedConnections = z.object({
  items: z.array(
    z.object({
      namespace: z.string(),
      app: z.string(),
      /** The pod that tried to connect, if it still exists. */
      pod: z.optional(z.string()),
      /** Such as "port 587 of mail", or "port 587 of another app" if the caller is no admin. */
      to: z.string(),
      secondsAgo: z.number(),
      /** The command that allows the connection, if there is one and the caller is an admin. */
      command: z.optional(z.string()),
    }),
  ),
  isForAdmin: z.optional(z.boolean()),
  /** The nodes that run an app with limits, and did not respond. */
  unasked: z.array(z.object({ namespace: z.string(), app: z.string(), node: z.string() })),
});
export type RefusedConnections = z.infer<typeof RefusedConnections>;

/** The ports, such as "587/TCP", at which a pod can reach this Service or pod through a server's address. */
export function serverPortsOf(object: unknown): string[] {
  const spec = fieldOf(object, "spec");
  const numbered = (field: string) => (port: unknown) =>
    fieldOf(port, field) ? `${fieldOf(port, field)}/${fieldOf(port, "protocol") ?? "TCP"}` : [];
  const ports = listAt(spec, "ports").filter((port) => !localPortsOf(object).includes(portIn(port, "port")));
  const isExternal = fieldOf(spec, "type") === "LoadBalancer" || listAt(spec, "externalIPs").length > 0;
  return [
    ...(isExternal ? ports.flatMap(numbered("port")) : []),
    ...ports.flatMap(numbered("nodePort")),
    ...containersOfSpec(spec)
      .flatMap((container) => listAt(container, "ports"))
      .filter((port) => !String(fieldOf(port, "hostIP")).startsWith("127."))
      .flatMap(numbered("hostPort")),
  ];
}

/** Writes "587/TCP" as Compose does: "587", but "53/udp". */
export const shortPort = (port: string): string => port.toLowerCase().replace(/\/tcp$/, "");
