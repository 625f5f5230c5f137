import { Command } from "@commander-js/extra-typings";
import { findAppsDomain, readAppsDomain, requireDomain } from "../../../apps/model/settings/auto_host.ts";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { formatIp, parseIp } from "../../../lib/ip.ts";
import { fieldOf } from "../../../lib/record.ts";
import { addressDomainOf, addressInHost, appsDomainConfigMap } from "../../../wherry_api/networking/apps_domain.ts";
import { hostnameProblem } from "../../../wherry_api/networking/host_ingress.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";

const details = `
Create a wildcard record, *.DOMAIN, that points to the server. Without a domain of your own, the names are under
sslip.io, and contain the server's address. If visitors reach the server at another address, give that one.

Examples:
  wherry set apps-domain apps.example.com
  wherry set apps-domain 203.0.113.5`;

/** Leaves room for an app's name in a hostname. */
const maxLength = 180;

export function define(cli: Cli) {
  return new Command()
    .description("Set the domain under which --host auto names apps. Needs an administrator")
    .argument("[domain]", "Domain with a wildcard record, or an IP address (default: print the current domain)")
    .option("--remove", "Use the server's address again")
    .addHelpText("after", details)
    .action(async (text, { remove }) => {
      if (text !== undefined && remove) throw new UsageError("--remove takes no domain");
      const domain = text === undefined ? "" : parseDomain(text);
      const { api } = await cli.session();
      if (text === undefined && !remove) return cli.print(requireDomain(await readAppsDomain(api)));
      const { namespace, name } = appsDomainConfigMap;
      const stored = await findObject(api, resourcePath(configMapKind, namespace, name));
      const earlier = ["former", "domain"].flatMap((key) => String(fieldOf(stored, "data", key) ?? "").split("\n"));
      const data = { domain, former: [...new Set(earlier)].filter((one) => one !== "" && one !== domain).join("\n") };
      await api.json({
        method: stored ? "PUT" : "POST",
        path: resourcePath(configMapKind, namespace, ...(stored ? [name] : [])),
        body: { apiVersion: "v1", kind: "ConfigMap", metadata: stored?.metadata ?? { name }, data },
      });
      const current = (await findAppsDomain(api)).domain;
      if (current === undefined) return cli.print("The cluster has no apps domain now.");
      await cli.print(`--host auto now gives the name APP.${current}. Apps keep the names that they have.`);
      if (addressInHost(current) === undefined)
        await cli.warn(`note: the DNS record *.${current} must point to the server. This command has not checked it`);
    });
}

function parseDomain(text: string): string {
  const ip = parseIp(text);
  if (ip !== undefined) return addressDomainOf(formatIp(ip));
  const domain = text.toLowerCase().replace(/^\*\.|\.$/g, "");
  const problem = domain.length > maxLength ? `is longer than ${maxLength} characters` : hostnameProblem(domain);
  if (problem !== undefined) throw new UsageError(`the domain ${JSON.stringify(text)} ${problem}`);
  return domain;
}
