import { Command } from "@commander-js/extra-typings";
import { z } from "zod";
import type { Cli } from "../../cli.ts";

const Given = z.object({ code: z.string(), address: z.string() });

export function define(cli: Cli) {
  return new Command()
    .description("Print a link that signs you in to the web console. The link works once and expires after two minutes")
    .addHelpText("after", "\nExample:\n  wherry console")
    .action(async () => {
      const { api } = await cli.session();
      const { code, address } = Given.parse(await api.json({ method: "POST", path: "/console/code" }));
      // On a server the kubeconfig says 127.0.0.1, where no other machine's browser finds it.
      const isLocal = URL.parse(api.server)?.hostname === "127.0.0.1";
      await cli.print(`${isLocal ? `https://${address}` : api.server}/console/#code=${code}`);
    });
}
