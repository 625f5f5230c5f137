import { Command, Option } from "@commander-js/extra-typings";
import { z } from "zod";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { parseDurationMs } from "../../flags.ts";
import { openInBrowser } from "../../laptop/browser.ts";
import { publishConsole, unpublishConsole } from "../../objects/console_host.ts";

/**
 * The server's response to a request for a one-time sign-in code. `link` is the complete sign-in URL, and is set only
 * if the console has its own hostname.
 */
const SignInCode = z.object({ code: z.string(), address: z.string(), link: z.string().optional() });

export function define(cli: Cli) {
  return new Command()
    .description("Print a link that signs you in to the web console. The link works once and expires after two minutes")
    .option("--host <name>", "Serve the console at https://NAME, and wait for its certificate")
    .option(
      "--tls <issuer>",
      "With --host: auto (a public CA), internal (the cluster's CA), or the name of a TLS Secret in kube-system (default: auto)",
    )
    .option("--timeout <duration>", "With --host, the time to wait for the certificate (default: 2m)", parseDurationMs)
    .addOption(new Option("--remove-host", "Stop serving the console under a hostname").conflicts(["host", "direct"]))
    .option("--direct", "Print a link to the server's own address, even if the console has a hostname")
    .option("--no-open", "Only print the link (default: also open it, in a terminal on Windows or macOS)")
    .addHelpText(
      "after",
      "\nExamples:\n  wherry console\n  wherry console --host console.example.com\n  wherry console --remove-host",
    )
    .action(async ({ host, tls, timeout, removeHost, direct, open }) => {
      if (host === undefined && (tls !== undefined || timeout !== undefined))
        throw new UsageError(`${tls === undefined ? "--timeout" : "--tls"} needs --host`);
      if (removeHost) return unpublishConsole(cli);
      if (host !== undefined) await publishConsole(cli, host, tls ?? "auto", timeout ?? 120_000);
      const { api } = await cli.session();
      const { code, address, link } = SignInCode.parse(await api.json({ method: "POST", path: "/console/code" }));
      // If this command runs on a server, the kubeconfig points at 127.0.0.1, which a browser on another host cannot
      // reach. Use the address that the server reports instead.
      const isLocal = URL.parse(api.server)?.hostname === "127.0.0.1";
      const url = (!direct && link) || `${isLocal ? `https://${address}` : api.server}/console/#code=${code}`;
      await cli.print(url);
      if (open) await openInBrowser(cli, url);
    });
}
