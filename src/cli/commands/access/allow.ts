import { Command } from "@commander-js/extra-typings";
import { objectName } from "../../../apps/compose/project/names.ts";
import type { DeploymentId } from "../../../apps/model/record/record.ts";
import { requireNodesToEnforce } from "../../../client/node_versions.ts";
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject, readList, readObject } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import { networkPolicyKind } from "../../../kinds/networking/network_policy.ts";
import { serverPortsOf, shortPort } from "../../../wherry_api/access/connections.ts";
import {
  limitsOf,
  limitsPolicy,
  linkLocalAccess,
  namespaceAccess,
  publishedPortAccess,
} from "../../../wherry_api/access/limits.ts";
import { limitsPolicyName } from "../../../wherry_api/access/names.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { linkLocalDecision } from "../../../wherry_api/networking/link_local.ts";
import { findApp } from "../../apps/find_app.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { commaSeparated } from "../../flags.ts";
import { rejectEmptyNamespace } from "../../global_flags.ts";
import { printable } from "../../output/table.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Let an app have something beyond its own containers, before or after an invitation. Its deploy users get it too",
    )
    .argument("<app>", "Name of the app")
    .argument("[access...]", "What the app may have, exactly as the refused deploy has printed it")
    .option(
      "--connect-to <app>",
      "Other app that this one may connect to, or APP:PORT[/udp] for only a port that it publishes; repeatable",
      commaSeparated,
    )
    .option("--link-local", "Let the app connect to link-local addresses, such as a cloud's metadata service")
    .option("--no-link-local", "Close link-local addresses to the app, as they are to a new one")
    .addHelpText(
      "after",
      '\nExamples:\n  wherry access allow shop "read access to the server\'s /srv/photos"\n  wherry access allow shop --connect-to search\n  wherry access allow shop --connect-to mail:587\n  wherry access allow shop --link-local',
    )
    .action(async (app, access, { connectTo = [], linkLocal }) => {
      if (access.length + connectTo.length === 0 && linkLocal === undefined)
        throw new UsageError("specify what to allow, --connect-to or --link-local");
      if (linkLocal === false && access.includes(linkLocalAccess))
        throw new UsageError(`--no-link-local contradicts "${linkLocalAccess}"`);
      const { api } = await cli.session();
      rejectEmptyNamespace(cli.flags);
      const { id } = await findApp(cli, app);
      const { name, namespace } = id;
      if (linkLocal === false && id.type !== "compose")
        throw new Error(`${app} consists of Kubernetes manifests, whose connections only a NetworkPolicy can limit`);
      if (linkLocal === false)
        await requireNodesToEnforce(readList(api, nodeKind, undefined), "close link-local addresses");
      const inAnyNamespace = { ...cli, flags: { ...cli.flags, namespace: undefined } };
      const added = [...new Set([...access, ...(linkLocal ? [linkLocalAccess] : [])])];
      for (const other of connectTo) added.push(await connectionAccess(inAnyNamespace, other));
      const path = resourcePath(networkPolicyKind, namespace, limitsPolicyName);
      await retryOnConflict(async () => {
        const stored = await findObject(api, path);
        if (stored === undefined && added.length === 0) return;
        const limits = {
          ...limitsOf(namespace, stored),
          ...(stored === undefined && { apps: [name], isPending: true }),
        };
        const kept = limits.allowed.filter((one) => one !== linkLocalAccess || linkLocal !== false);
        const { metadata, spec } = limitsPolicy({ ...limits, allowed: [...kept, ...added] });
        const body = { ...stored, metadata: { ...stored?.metadata, ...metadata }, spec };
        await api.json(
          stored
            ? { method: "PUT", path, body }
            : { method: "POST", path: resourcePath(networkPolicyKind, namespace), body },
        );
      });
      if (linkLocal === false || added.includes(linkLocalAccess)) await decideLinkLocal(api, id, linkLocal !== false);
      if (added.length > 0)
        await cli.print(printable(`${app}, and everyone who may deploy it, can now have ${added.join(", ")}.`));
      if (linkLocal === false) await reportClosedLinkLocal(cli, api, id);
    });
}

async function reportClosedLinkLocal(cli: Cli, api: RestClient, { name, namespace }: DeploymentId): Promise<void> {
  const pods = await readList(api, podKind, namespace, { labelSelector: `${composeProjectLabel}=${objectName(name)}` });
  const onHost = pods.flatMap(({ spec }) => (spec.hostNetwork ? spec.containers.map((one) => one.name) : []));
  if (onHost.length > 0)
    throw new Error(
      printable(
        `link-local addresses stay open to ${[...new Set(onHost)].join(", ")}, because of network_mode: host. They are closed to the other services of ${name}. To close them, remove that line and deploy`,
      ),
    );
  await cli.print(printable(`${name} can no longer connect to link-local addresses.`));
}

/** The decision is stored in the Namespace, which only an admin can change, so no deploy or rollback undoes it. */
function decideLinkLocal(api: RestClient, { name, namespace }: DeploymentId, isAllowed: boolean): Promise<void> {
  return retryOnConflict(async () => {
    const stored = await readObject(api, namespaceKind, undefined, namespace);
    const annotations = linkLocalDecision(stored, objectName(name), isAllowed);
    await api.json({
      method: "PATCH",
      path: resourcePath(namespaceKind, undefined, namespace),
      contentType: "application/merge-patch+json",
      body: { metadata: { resourceVersion: stored.metadata.resourceVersion, annotations } },
    });
  });
}

/** `target` is APP, APP:PORT or APP:PORT/PROTOCOL. */
async function connectionAccess(cli: Cli, target: string): Promise<string> {
  const [, app, number, protocol = "tcp"] = /^([^:]+)(?::(\d+)(?:\/(tcp|udp))?)?$/i.exec(target) ?? [];
  if (app === undefined)
    throw new UsageError(printable(`--connect-to ${JSON.stringify(target)} is not APP, APP:PORT or APP:PORT/udp`));
  const { namespace } = (await findApp(cli, app)).id;
  if (number === undefined) return namespaceAccess(namespace);
  const { api } = await cli.session();
  const objects = await Promise.all([readList(api, serviceKind, namespace), readList(api, podKind, namespace)]);
  const published = [...new Set(objects.flat().flatMap(serverPortsOf))];
  const port = `${number}/${protocol.toUpperCase()}`;
  if (published.includes(port)) return publishedPortAccess(namespace, port);
  const others = published.length === 0 ? "" : `, only ${published.map(shortPort).join(", ")}`;
  throw new Error(
    `${app} does not publish the port ${shortPort(port)}${others}. To allow its internal addresses, use --connect-to ${app}`,
  );
}
