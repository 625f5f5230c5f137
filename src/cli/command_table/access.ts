import type { CommandEntry } from "../command_entry.ts";

export const accessCommands: readonly CommandEntry[] = [
  {
    name: "invite",
    summary: "Give a person or a job access to an app",
    load: () => import("../commands/access/invite.ts"),
  },
  {
    name: "login",
    summary: "Sign this computer in with an invitation's link",
    load: () => import("../commands/access/login.ts"),
  },
  {
    name: "logout",
    summary: "End this computer's login",
    load: () => import("../commands/access/logout.ts"),
  },
  {
    name: "mcp",
    summary: "Serve a coding agent by the Model Context Protocol",
    load: () => import("../commands/access/mcp.ts"),
  },
  {
    name: "access",
    example: "wherry access list",
    summary: "List or revoke the access of people and jobs",
    subcommands: [
      {
        name: "list",
        aliases: ["ls"],
        summary: "List who may do what, or the logins of one name",
        load: () => import("../commands/access/list.ts"),
      },
      {
        name: "revoke",
        summary: "End all access of a person or a job, or one login",
        load: () => import("../commands/access/revoke.ts"),
      },
      {
        name: "allow",
        summary: "Widen the limits of an app that others may deploy",
        load: () => import("../commands/access/allow.ts"),
      },
    ],
  },
];
