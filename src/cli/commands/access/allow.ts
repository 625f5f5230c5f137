import { Command } from "@commander-js/extra-typings";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { networkPolicyKind } from "../../../kinds/networking/network_policy.ts";
import { limitsOf, limitsPolicy, namespaceAccess } from "../../../wherry_api/access/limits.ts";
import { limitsPolicyName } from "../../../wherry_api/access/names.ts";
import { findApp } from "../../apps/find_app.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { commaSeparated } from "../../flags.ts";
import { rejectEmptyNamespace } from "../../global_flags.ts";
import { printable } from "../../output/table.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Let an app with deploy users have something beyond its own containers. Those users get it too")
    .argument("<app>", "Name of the app")
    .argument("[access...]", "What the app may have, exactly as the refused deploy has printed it")
    .option("--connect-to <app>", "Other app whose services this one may connect to; repeatable", commaSeparated)
    .addHelpText(
      "after",
      '\nExamples:\n  wherry access allow shop "read access to the server\'s /srv/photos"\n  wherry access allow shop --connect-to search',
    )
    .action(async (app, access, { connectTo = [] }) => {
      if (access.length + connectTo.length === 0) throw new UsageError("specify what to allow, or --connect-to");
      const { api } = await cli.session();
      rejectEmptyNamespace(cli.flags);
      const { namespace } = (await findApp(cli, app)).id;
      const inAnyNamespace = { ...cli, flags: { ...cli.flags, namespace: undefined } };
      const added = [...access];
      for (const other of connectTo) added.push(namespaceAccess((await findApp(inAnyNamespace, other)).id.namespace));
      const path = resourcePath(networkPolicyKind, namespace, limitsPolicyName);
      await retryOnConflict(async () => {
        const stored = await findObject(api, path);
        if (stored === undefined) throw new Error(`${app} has no limits, because nobody was invited to deploy it`);
        const limits = limitsOf(namespace, stored);
        const { metadata, spec } = limitsPolicy({ ...limits, allowed: [...limits.allowed, ...added] });
        await api.json({
          method: "PUT",
          path,
          body: { ...stored, metadata: { ...stored.metadata, ...metadata }, spec },
        });
      });
      await cli.print(printable(`${app}, and everyone who may deploy it, can now have ${added.join(", ")}.`));
    });
}
