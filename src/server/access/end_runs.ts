/** Ends what a user has started with `run`, when they lose the right to start it. */
import type { Client } from "../../client/client.ts";
import type { Account, Grant } from "../../cluster/access/account.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isConflict, isNotFound } from "../../kinds/meta/status_error.ts";
import type { EndedRun } from "../../wherry_api/access/routes.ts";
import { isRunPod, startedByAnnotation } from "../../wherry_api/access/runs.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";

/** The pod's own grace period is the user's choice, and may be hours. */
const gracePeriodSeconds = 2;

const hasExited = ({ status }: Observed<Pod>) => status.phase === "Succeeded" || status.phase === "Failed";
const starterOf = ({ metadata }: Observed<Pod>) => metadata.annotations?.[startedByAnnotation];
const mayRun = (grants: readonly Grant[], { metadata }: Observed<Pod>) =>
  grants.some(({ role, namespace }) => role === "admin" || (role === "deploy" && namespace === metadata.namespace));
const runOf = ({ metadata: { name, namespace = "", labels } }: Observed<Pod>): EndedRun => ({
  namespace,
  name,
  app: labels?.[composeProjectLabel],
});

/** Spares the runs that `keptGrants` still allow, and those that have exited, whose output the owner may want. */
export async function endRuns(
  client: Client,
  { name }: Account,
  keptGrants: readonly Grant[],
  namespace?: string,
): Promise<EndedRun[]> {
  const { items } = await client.listAll(podKind, { namespace });
  const ending = items.filter((pod) => starterOf(pod) === name && !hasExited(pod) && !mayRun(keptGrants, pod));
  for (const pod of ending) {
    const options = { gracePeriodSeconds, preconditions: { uid: pod.metadata.uid } };
    await client.delete(podKind, runOf(pod), options).catch((error: unknown) => {
      if (!isNotFound(error) && !isConflict(error)) throw error;
    });
  }
  return ending.map(runOf);
}

/** The runs that the user may have started, such as under a version before 0.6.0, which recorded nobody. */
export async function findUnknownRuns(client: Client, { grants }: Account): Promise<EndedRun[]> {
  return (await client.listAll(podKind)).items
    .filter((pod) => isRunPod(pod.metadata) && starterOf(pod) === undefined && !hasExited(pod) && mayRun(grants, pod))
    .map(runOf);
}
