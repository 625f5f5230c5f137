import { resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList } from "../../client/rest/object.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { statefulSetKind } from "../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../kinds/batch/cron_job.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { replicationControllerKind } from "../../kinds/core/replication_controller.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { parseObjectRef } from "../objects/resource_args.ts";

/** The kinds that own pods, in the order in which a bare name is resolved. */
const workloadKinds: readonly AnyKind[] = [
  deploymentKind,
  statefulSetKind,
  daemonSetKind,
  cronJobKind,
  jobKind,
  replicaSetKind,
  replicationControllerKind,
];
const supportedKinds: readonly AnyKind[] = [...workloadKinds, podKind, serviceKind, nodeKind];

export interface DiagnosisTarget {
  readonly kind: AnyKind;
  readonly object: AnyObject;
}

function ignoreForbidden(error: unknown): undefined {
  if (!(error instanceof StatusError && error.code === 403)) throw error;
}

/** Resolves "web", "deployment/web", "pod web" or "node n1". A bare name is looked up among all supported kinds. */
export async function findTarget(cli: Cli, args: readonly string[]): Promise<DiagnosisTarget> {
  const { api, namespace } = await cli.session();
  const read = async (kind: AnyKind, name: string): Promise<DiagnosisTarget | undefined> => {
    const object = await findObject(api, resourcePath(kind, namespace, name));
    return object && { kind, object };
  };
  const [argument = ""] = args;
  if (args.length > 1 || argument.includes("/")) {
    const { kind, name } = parseObjectRef(cli.kinds, args, "why");
    if (!supportedKinds.includes(kind))
      throw new UsageError(`cannot diagnose a ${kind.kind}: wherry why supports workloads, pods, Services and nodes`);
    const found = await read(kind, name);
    if (found !== undefined) return found;
    throw new Error(`there is no ${kind.singular} "${name}"${kind.namespaced ? ` in the namespace ${namespace}` : ""}`);
  }
  // Ignore Forbidden errors, so that a user who may not read nodes can still diagnose an application.
  const found = await Promise.all(supportedKinds.map((kind) => read(kind, argument).catch(ignoreForbidden)));
  const first = found.find((match) => match !== undefined);
  if (first !== undefined) return first;
  // Pod names are long, so accept a prefix.
  const { items } = await readAnyList(api, podKind, namespace, {});
  const pod = items.find(({ metadata }) => metadata?.name?.startsWith(argument));
  if (pod !== undefined) return { kind: podKind, object: pod };
  const problem = `there is no application, pod or node "${argument}" in the namespace ${namespace}`;
  throw new Error(`${problem}. List the apps with "wherry apps", or all pods with "wherry get pods -A"`);
}
