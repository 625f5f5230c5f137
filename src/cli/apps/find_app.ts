/** Finds the app that is named in `wherry releases` or `wherry rollback`. */

import { objectName } from "../../apps/compose/names.ts";
import { projectNamespace } from "../../apps/compose/namespace.ts";
import { findFork } from "../../apps/deploy/fork/find.ts";
import type { DeploymentRecord } from "../../apps/deploy/record/record.ts";
import { listRecords } from "../../apps/deploy/record/store.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";

export const appArgumentHelp = "Name of a Compose project, a Git source, or manifests deployed in the console";

/**
 * Finds the app's deployment record, the stored description of what was deployed. Without -n, all namespaces but
 * forks are searched. Throws if several apps match.
 */
export async function findApp(cli: Cli, app: string): Promise<DeploymentRecord> {
  const { api, namespace } = await cli.session();
  // These namespaces are searched if the user may not list records in all namespaces.
  const fallbackNamespaces = /^[a-z0-9][a-z0-9_-]*$/.test(app) ? [namespace, projectNamespace(app)] : [namespace];
  const records = await listRecords(
    api,
    cli.flags.namespace,
    cli.flags.namespace ? [] : [...new Set(fallbackNamespaces)],
  );
  // A fork has its original's names. It counts only if it was chosen, as a preview is by the name of its source.
  const withoutForks = async (found: readonly DeploymentRecord[]) => {
    const kept: DeploymentRecord[] = [];
    for (const one of found)
      if ([namespace, app].includes(one.id.namespace) || !(await findFork(api, one.id.namespace))) kept.push(one);
    return kept;
  };
  const named = records.filter(({ id, owner }) =>
    [id.name, `${id.type}/${id.name}`, owner.type === "source" && owner.name].includes(app),
  );
  // `why` knows a project only by its label.
  const matches = await withoutForks(
    named.length > 0 ? named : records.filter(({ id }) => objectName(id.name) === app),
  );
  const [match] = matches;
  if (match === undefined)
    throw new Error(
      `there is no app "${app}" that you may see. Only Compose projects, Git sources and the console's deploys have releases. For a Deployment, use: wherry rollout history`,
    );
  if (matches.length === 1) return match;
  const choices = matches.slice(0, 10).map(({ id }) => printable(`  ${id.type}/${id.name} -n ${id.namespace}`));
  throw new Error(`several apps are named "${app}". Use one of these instead:\n${choices.join("\n")}`);
}
