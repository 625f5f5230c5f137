/** Finds what an app's limits would close if they applied now. See "An invitation" in cluster/access/DESIGN.md. */

import type { LiveObject } from "../../apps/model/objects/manifest.ts";
import { isFinished } from "../../apps/model/objects/stopped.ts";
import { podTemplateOf } from "../../apps/model/objects/usage.ts";
import { containersOf } from "../../apps/model/objects/workloads.ts";
import { variablesOf } from "../../apps/model/record/variables.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { listAt } from "../../lib/record.ts";
import type { Limits } from "../../wherry_api/access/limits.ts";
import type { AccessContext } from "./api_location.ts";
import { askNodes, cachedRead, readClusterObjects } from "./connection_survey.ts";
import { type Closed, Destinations } from "./destinations.ts";
import { recentConnectionsOperation } from "./operations.ts";

/** A reason for `--force`. Its sentences never have a variable's value. */
export interface Closing {
  /** How the connection is known. */
  readonly evidence: string;
  /** What `--force` has done. */
  readonly outcome: string;
  readonly command?: string | undefined;
}

/** `objects` are those of the app's namespace. */
export async function findClosings(
  context: AccessContext,
  limits: Limits,
  objects: readonly LiveObject[],
): Promise<Closing[]> {
  const {
    namespace,
    apps: [app],
  } = limits;
  const cluster = await readClusterObjects(context.api.admin);
  const { items: namespaces } = await context.api.admin.list(namespaceKind, cachedRead);
  const destinations = new Destinations(limits, { ...cluster, namespaces });
  const { items, unaskedFor } = await askNodes(context, cluster, recentConnectionsOperation, { namespace });
  const recent = items
    .flatMap((connection) => destinations.ofConnection(connection))
    .map((one) => ({ ...one, evidence: `${app} has connected to ${one.to} in the last two minutes` }));
  const found = [...recent, ...namedByVariables(destinations, objects, context.config.clusterDomain)];
  const closed = [...new Map(found.map((one) => [one.evidence, one])).values()].map(({ to, evidence, command }) => ({
    evidence: command ? evidence : `${evidence}, which cannot be allowed`,
    outcome: `the connections of ${app} to ${to} are now closed${command ? `. To allow them, run: ${command}` : ""}`,
    command,
  }));
  const unknown = unaskedFor(namespace).map((node) => {
    const evidence = `the server ${node} could not be asked which connections ${app} has made`;
    return { evidence, outcome: `${evidence}, so some may now be closed` };
  });
  return [...closed, ...unknown];
}

export function namedByVariables(
  destinations: Destinations,
  objects: readonly LiveObject[],
  clusterDomain: string,
): (Closed & { readonly evidence: string })[] {
  // The others repeat their owner's variables, or have those of one of the app's past releases.
  const current = objects.filter(
    ({ kind, object }) =>
      listAt(object, "metadata", "ownerReferences").length === 0 && !(kind.kind === "Pod" && isFinished(object)),
  );
  const variables = current.flatMap(({ object, namespace }) =>
    containersOf(object).flatMap((container) => {
      const own = [...variablesOf(container, namespace, objects)];
      // A host's port is often in a variable of its own.
      const numbers = own.flatMap(([, value = ""]) => (/^\d+$/.test(value) ? value : []));
      const searches = listAt(podTemplateOf(object), "spec", "dnsConfig", "searches");
      return own.map(([name, value = ""]) => ({ name, value, numbers, searches }));
    }),
  );
  return variables.flatMap(({ name, value, numbers, searches }) => {
    const holding = (what: string) => (one: Closed) => ({ ...one, evidence: `the variable ${name} ${what} ${one.to}` });
    // A URL's scheme and user, as in postgres://postgres@db, may be another app's name by chance.
    const text = value.toLowerCase().replace(/\w{1,20}:\/\/([^\s/@]{0,256}@)?/g, " ");
    return [...text.matchAll(/([\w.-]+)(?::(\d+))?/g)].flatMap(([, word = "", port]) => {
      const host = word.replace(/\.$/, "");
      const internal = [host, ...searches.map((domain) => `${host}.${domain}`)]
        .flatMap((one) => destinations.ofInternalHost(one, clusterDomain))
        .map(holding("holds an internal address of"));
      if (!host.includes(".")) return internal;
      return [
        ...internal,
        ...destinations.ofDomain(host, port).map(holding("holds a domain that also leads to")),
        ...destinations.ofServerPorts(host, port ? [port] : numbers).map(holding("holds the address of")),
      ];
    });
  });
}
