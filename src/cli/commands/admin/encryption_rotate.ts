import { Command } from "@commander-js/extra-typings";
import { z } from "zod";
import type { Cli } from "../../cli.ts";

const RotationResponse = z.object({ rewritten: z.number() });

export function define(cli: Cli) {
  return new Command()
    .description("Rotate the encryption-at-rest key on all servers, and re-encrypt the stored objects")
    .addHelpText("after", "\nExample:\n  wherry encryption rotate")
    .action(async () => {
      const { api } = await cli.session();
      const response = await api.json({ method: "POST", path: "/wherry/v1/encryption-keys" });
      await cli.print(`encryption key rotated, ${RotationResponse.parse(response).rewritten} objects re-encrypted`);
    });
}
