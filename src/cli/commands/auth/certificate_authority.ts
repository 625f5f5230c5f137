import { Command } from "@commander-js/extra-typings";
import { readObject } from "../../../client/rest/object.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { caDomainsKey, parseCaDomains } from "../../../wherry_api/networking/ca_domains.ts";
import { internalCaConfigMap } from "../../../wherry_api/networking/tls_annotation.ts";
import type { Cli } from "../../cli.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Print the CA that signs the certificates of --tls internal, for browsers and systems to trust")
    .addHelpText("after", "\nExample:\n  wherry certificate authority >wherry-ca.crt")
    .action(async () => {
      const { namespace, name } = internalCaConfigMap;
      const found = await readObject((await cli.session()).api, configMapKind, namespace, name).catch(ignoreNotFound);
      const pem = found?.data?.["ca.crt"];
      if (pem === undefined)
        throw new Error("there is no internal CA yet. Wherry creates it for the first domain with --tls internal");
      await cli.print(pem.trimEnd());
      const domains = parseCaDomains(found?.data?.[caDomainsKey])?.domains.map(({ domain }) => domain);
      // The list is a remark, so that standard output stays a PEM file.
      if (domains !== undefined) await cli.warn(`This CA is valid only for names under: ${domains.join(", ")}`);
    });
}
