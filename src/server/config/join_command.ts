import type { HelpPage } from "../../cli/help/render.ts";

export const joinPage: HelpPage = {
  usage: "wherry join --server URL --token TOKEN [FLAGS]",
  description:
    'Add this host to a cluster, and enable and start its service. "wherry token create" prints the whole command. A new server then checks that the nodes work together.',
  sections: [
    {
      title: "Flags",
      items: [
        {
          term: "--server URL",
          text: "A server of the cluster, as https://ADDRESS:6443; with a private address, the nodes use that network",
        },
        { term: "--token TOKEN", text: "Join token" },
        { term: "--agent", text: "Join as an agent, which runs pods but has no vote" },
        { term: "--witness", text: "Join as a witness, which only votes" },
      ],
    },
  ],
  notes: [
    'It also takes the other flags of "wherry up", or of "wherry witness", and saves them for the service. Settings that servers must share are copied from the cluster.',
    "Exits with 2 if the flags, the token or this host are unsuitable, and nothing was changed. Exits with 1 if the join fails, or if the host has joined but pod traffic or backups will not work.",
  ],
  examples: ["wherry join --server https://192.0.2.7:6443 --token TOKEN"],
};
