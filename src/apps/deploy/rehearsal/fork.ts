/** Has a server create a rehearsal's fork. The server deletes it when the connection ends, also after Ctrl-C. */
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { forkAnnotation, forkOf } from "../../../wherry_api/storage/fork.ts";
import type { CreatedFork, ForkEvent, ForkRequest } from "../../../wherry_api/storage/fork_api.ts";
import { objectName } from "../../compose/project/names.ts";
import { deleteFork, requestFork } from "../../load/fork/client.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import type { StandIn } from "./plan.ts";

export const forkNameFor = ({ name }: DeploymentId, nowMs: number): string =>
  `${objectName(name).slice(0, 30)}-rehearsal-${(Math.floor(nowMs) % 36 ** 5).toString(36)}`;

export interface RehearsalFork {
  readonly id: DeploymentId;
  readonly name: string;
  readonly isStateful: boolean;
  /** The domains that the rehearsal will route itself. */
  readonly hosts: readonly string[];
  readonly allowEgress: readonly string[];
}

const progressIntervalMs = 10_000;

export async function withFork<T>(
  caller: DeployContext,
  { id, name, isStateful, hosts, allowEgress }: RehearsalFork,
  work: (fork: CreatedFork) => Promise<T>,
): Promise<T> {
  const context = { ...caller, api: caller.unattended?.forkApi ?? caller.api };
  const { api, clock, signal = new AbortController().signal } = context;
  const connection = childAbortController(signal);
  const say = (text: string) => context.report({ type: "progress", text });
  let uid: string | undefined;
  let shownAtMs = clock.monotonicMs();
  const onEvent = async (event: ForkEvent) => {
    if (event.type === "started") uid = event.uid;
    const isDue = event.type === "progress" && clock.monotonicMs() - shownAtMs >= progressIntervalMs;
    if (event.type !== "line" && !isDue) return;
    shownAtMs = clock.monotonicMs();
    await say(event.text);
  };
  const data = isStateful ? "new-backup" : "none";
  const request: ForkRequest = {
    namespace: id.namespace,
    app: id.name,
    name,
    purpose: "rehearsal",
    data,
    allowEgress: [...allowEgress],
  };
  const outcome = allowEgress.length === 0 ? "changed" : "deployed";
  const stopListening = context.onInterrupt?.(() => [`${id.name} was not ${outcome}, and the server deletes the copy`]);
  try {
    const fork = await requestFork(api, request, onEvent, connection.signal);
    for (const volume of fork.volumes)
      if (volume.problem) await say(`warning: the ${volume.name} is empty in the fork, because ${volume.problem}`);
    if (hosts.length > 0) await allowHosts(context, name, hosts);
    await caller.unattended?.admit(name);
    return await work(fork);
  } finally {
    connection.abort();
    // Waiting gives production the copy's memory back.
    if (uid !== undefined && !signal.aborted) await deleteFork(context, name, uid).catch(() => undefined);
    stopListening?.();
  }
}

export async function createStandIns({ api }: DeployContext, fork: string, standIns: readonly StandIn[]) {
  for (const { ingress } of standIns)
    await api.json({ method: "POST", path: resourcePath(ingressKind, fork), body: ingress });
}

function allowHosts({ api }: DeployContext, name: string, hosts: readonly string[]): Promise<unknown> {
  const path = resourcePath(namespaceKind, undefined, name);
  return retryOnConflict(async () => {
    const namespace = await findObject(api, path);
    const annotations = { [forkAnnotation]: JSON.stringify({ ...forkOf(namespace), origin: undefined, hosts }) };
    const body = { metadata: { resourceVersion: namespace?.metadata?.resourceVersion, annotations } };
    return api.json({ method: "PATCH", path, contentType: "application/merge-patch+json", body });
  });
}
