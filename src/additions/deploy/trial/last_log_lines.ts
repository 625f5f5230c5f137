/** Reads the end of a failing workload's log, to explain a failed release. */
import { query, resourcePath } from "../../../client/rest/api_connection.ts";
import { readAnyList } from "../../../client/rest/object.ts";
import { readLines } from "../../../client/rest/watch.ts";
import { abortAfter } from "../../../env/clock.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { fieldOf } from "../../../lib/record.ts";
import { SecretMasker } from "../../../lib/secret_masker.ts";
import type { DeployContext } from "../context.ts";
import type { ObjectRef } from "../manifest.ts";
import { referencesObject } from "../plan/usage.ts";
import { decodedDataOf } from "../record/variables.ts";
import { findByKindAndName } from "../record/workloads.ts";
import { containerStatuses, currentPodsOf, listWorkloads } from "../releases/pods.ts";

const [maxLineLength, timeoutMs] = [300, 5000];

/**
 * Returns the last log lines of the workload's least healthy container, with Secret values and `variables` masked.
 * Returns no lines if the log or the pod's Secrets cannot be read.
 */
export async function lastLogLines(
  context: DeployContext,
  { kind, namespace = "", name }: ObjectRef,
  variables: Readonly<Record<string, string>>,
  maxLines = 10,
) {
  const { api, clock } = context;
  const timeout = abortAfter(clock, timeoutMs);
  try {
    const { objects } = await listWorkloads(api, namespace);
    const workload = findByKindAndName(objects, kind, namespace, name);
    const containers = (workload === undefined ? [] : currentPodsOf(objects, workload)).flatMap((pod) =>
      containerStatuses(pod).map((status) => ({ pod, status })),
    );
    const [worstContainer] = containers.toSorted((a, b) => failureRank(b.status) - failureRank(a.status));
    if (worstContainer === undefined) return [];
    const { pod, status } = worstContainer;
    const isRestarted = fieldOf(status, "state", "running") !== undefined && restartsOf(status) > 0;
    const parameters = { container: String(fieldOf(status, "name")), tailLines: maxLines, limitBytes: 65_536 };
    const request = {
      method: "GET",
      path: `${resourcePath(podKind, namespace, pod.metadata?.name ?? "")}/log`,
      query: query({ ...parameters, previous: isRestarted ? "true" : undefined }),
    } as const;
    const lines = await Array.fromAsync(readLines(await api.stream(request, timeout.signal)));
    const secrets = (await readAnyList(api, secretKind, namespace, {})).items.filter((secret) =>
      referencesObject(pod, secret),
    );
    // Mask the variables' values as well as the Secrets' values. A variable may be used in the pod's command and not be
    // in any Secret. It may also be only one part of a Secret's value, such as the password in a URL.
    const values = [...Object.values(variables), ...secrets.flatMap((secret) => [...decodedDataOf(secret).values()])];
    const masker = SecretMasker.forLogs(values);
    return lines.map((line) =>
      masker
        .mask(line)
        .replace(/\p{Cc}/gu, " ")
        .slice(0, maxLineLength),
    );
  } catch {
    return [];
  } finally {
    timeout.cancel();
  }
}

const restartsOf = (status: unknown) => Number(fieldOf(status, "restartCount") ?? 0);

/** Returns 2 for a container that has restarted or failed, 1 if it is running but not ready, and otherwise 0. */
function failureRank(status: unknown): number {
  if (restartsOf(status) > 0 || fieldOf(status, "state", "terminated", "exitCode")) return 2;
  return fieldOf(status, "state", "running") && !fieldOf(status, "ready") ? 1 : 0;
}
