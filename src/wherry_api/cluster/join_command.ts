import type { JoinRole } from "./bootstrap_token.ts";

/** The command that adds a host to the cluster of the server at the URL `server`. */
export function joinCommand(role: JoinRole, server: string, token: string): string {
  return `wherry join ${role === "server" ? "" : `--${role} `}--server ${server} --token ${token}`;
}
