/** Ends what a user has started with `run`, when they lose the right to start it. */
import type { Client } from "../../client/client.ts";
import type { Account, Grant } from "../../cluster/access/account.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { isConflict, isNotFound } from "../../kinds/meta/status_error.ts";
import type { EndedRun } from "../../wherry_api/access/routes.ts";
import { startedByAnnotation } from "../../wherry_api/access/runs.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";

/** The pod's own grace period is the user's choice, and may be hours. */
const gracePeriodSeconds = 2;

/** Spares the runs that `keptGrants` still allow, and those that have exited, whose output the owner may want. */
export async function endRuns(client: Client, { name }: Account, keptGrants: readonly Grant[]): Promise<EndedRun[]> {
  const mayRunIn = (namespace: string) =>
    keptGrants.some((grant) => grant.role === "admin" || (grant.role === "deploy" && grant.namespace === namespace));
  const ended: EndedRun[] = [];
  for (const { metadata, status } of (await client.listAll(podKind)).items) {
    const { namespace = "", uid, labels, annotations } = metadata;
    const hasExited = status.phase === "Succeeded" || status.phase === "Failed";
    if (annotations?.[startedByAnnotation] !== name || hasExited || mayRunIn(namespace)) continue;
    const pod = { namespace, name: metadata.name };
    await client.delete(podKind, pod, { gracePeriodSeconds, preconditions: { uid } }).catch((error: unknown) => {
      if (!isNotFound(error) && !isConflict(error)) throw error;
    });
    ended.push({ ...pod, app: labels?.[composeProjectLabel] });
  }
  return ended;
}
