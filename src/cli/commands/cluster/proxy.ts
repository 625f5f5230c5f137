import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { apiProxyHandler } from "../../client/api_proxy.ts";
import { parseInteger } from "../../flags.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Serve the API on a local port until you press Ctrl-C. Clients are not authenticated: every request uses your kubeconfig's credentials",
    )
    .option("-p, --port <port>", "Port to listen on; 0 picks a free port", parseInteger, 8001)
    .option("--address <address>", "Address to listen on", "127.0.0.1")
    .addOption(patternsOption("--accept-hosts", "hostnames to accept", [/^localhost$/, /^127\.0\.0\.1$/, /^\[::1\]$/]))
    .addOption(patternsOption("--accept-paths", "paths to accept", [/^.*/]))
    .addOption(
      patternsOption("--reject-paths", "paths to reject", [
        /^\/api\/.*\/pods\/.*\/exec/,
        /^\/api\/.*\/pods\/.*\/attach/,
      ]),
    )
    .addOption(patternsOption("--reject-methods", "HTTP methods to reject", [/^$/]))
    .option(
      "--disable-filter",
      "Accept all requests. Insecure: any web page open in a browser on this host can then use the API",
    )
    .option("--api-prefix <path>", "Path prefix to serve the API under", "/")
    .addHelpText("after", "\nExample:\n  wherry proxy --port=8080")
    .action(async ({ port, address, disableFilter, apiPrefix, ...rules }) => {
      const { api } = await cli.session();
      if (disableFilter === true)
        await cli.warn("Request filter disabled, your proxy is vulnerable to XSRF attacks, please be cautious");
      const isUnfiltered = disableFilter === true;
      const matches = (list: readonly RegExp[], text: string) => list.some((pattern) => pattern.test(text));
      const handler = apiProxyHandler(api, {
        acceptsHost: (host) => isUnfiltered || matches(rules.acceptHosts, host),
        acceptsPath: (path) => isUnfiltered || (matches(rules.acceptPaths, path) && !matches(rules.rejectPaths, path)),
        acceptsMethod: (method) => isUnfiltered || !matches(rules.rejectMethods, method),
        apiPrefix: `/${apiPrefix.replace(/^\/+|\/+$/g, "")}/`.replace("//", "/"),
      });
      const listening = await cli.env.httpServer.listen({ address, port }, handler);
      await cli.print(`Starting to serve on ${address.includes(":") ? `[${address}]` : address}:${listening.port}`);
      await new Promise<never>(() => undefined);
    });
}

/** Builds a flag that takes comma-separated regular expressions. The help shows the default in that same syntax. */
function patternsOption<Flag extends string>(flag: Flag, subject: string, defaults: RegExp[]) {
  const defaultText = defaults.map(({ source }) => source.replaceAll("\\/", "/")).join(",");
  return new Option(`${flag} <patterns>` as const, `Comma-separated regular expressions for the ${subject}`)
    .argParser(parsePatterns)
    .default(defaults, defaultText);
}

/** Parses comma-separated regular expressions. */
function parsePatterns(text: string): RegExp[] {
  return text.split(",").map((pattern) => {
    try {
      return new RegExp(pattern);
    } catch {
      throw new InvalidArgumentError(`"${pattern}" is not a valid regular expression.`);
    }
  });
}
