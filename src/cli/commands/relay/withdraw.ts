import { Command } from "@commander-js/extra-typings";
import { entriesOwnedBy } from "../../../wherry_api/networking/relay_change.ts";
import type { Cli } from "../../cli.ts";
import { withFailure } from "../../errors.ts";
import { isConfirmed, warnIfConnectedThroughRelay } from "../../relay/own_connection.ts";
import { changePublished, describeEntries, isEmpty, requireRelay } from "../../relay/relay_api.ts";
import { entriesFrom } from "../../relay/relay_flags.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Stop passing the API, the console, domains or ports through the relay, and close their connections")
    .argument("<what...>", "api, console, a domain or a port")
    .addHelpText("after", "\nExamples:\n  wherry relay withdraw console\n  wherry relay withdraw shop.example.com 1883")
    .action(async (texts) => {
      const hasApi = texts.includes("api");
      const hasConsole = texts.includes("console");
      const named = entriesFrom(texts.filter((text) => text !== "api" && text !== "console"));
      const info = await requireRelay(cli);
      const { published } = info;
      // A mistyped name must not look as if the site were closed.
      const unknown = {
        domains: named.domains.filter((one) => !published.domains.some(({ domain }) => domain === one)),
        ports: named.ports.filter((one) => !published.ports.some(({ port }) => port === one)),
      };
      if (!isEmpty(unknown)) {
        const message = `nothing was changed, because the relay's list does not have ${describeEntries(unknown)}. To see it, run: wherry relay status`;
        throw withFailure(new Error(message), { code: "NotFound" });
      }
      const domains = [...named.domains, ...(hasConsole ? entriesOwnedBy(published, undefined).domains : [])];
      const endsConnection = hasApi && (await warnIfConnectedThroughRelay(cli, info));
      const change = { withdraw: { ...named, domains }, ...(hasApi && { isApiPublished: false }) };
      if (!(await isConfirmed(cli, endsConnection, changePublished(cli, change)))) return;
      const subjects = [hasApi && "the API", hasConsole && "the console", describeEntries(named)].filter(Boolean);
      await cli.print(`The relay no longer passes ${subjects.join(", ")}`);
    });
}
