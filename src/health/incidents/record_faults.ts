/** Records crashes, kills for lack of memory and full disks. See DESIGN.md. */

import type { Client } from "../../client/client.ts";
import { Informer } from "../../client/informer.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { eventKind } from "../../kinds/core/event.ts";
import type { Event } from "../../kinds/core/event_versions.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import { isRunPod } from "../../wherry_api/access/runs.ts";
import { diskFullReason, processKilledReason } from "../../wherry_api/cluster/event_history.ts";
import { type Incident, incidentIds } from "../../wherry_api/cluster/incidents.ts";
import { helperLabel, releaseCommandAnnotation, scheduledForLabel } from "../../wherry_api/deploy/compose_label.ts";
import { hasMemorySetting } from "../../wherry_api/deploy/memory_setting.ts";
import { ceilingOf } from "../../wherry_api/node/memory_ceiling.ts";
import { ceilingKillText, type Termination, terminationText } from "../diagnosis/exit_code.ts";
import { fullHeapHint } from "../diagnosis/memory_limit.ts";
import { lastSeenMs } from "../diagnosis/pod_view.ts";
import { incidentEntry } from "../history/incident_entries.ts";
import { appAndServiceOf, workloadNameOf } from "../logs/origin.ts";
import type { IncidentStore } from "./incident_store.ts";

type Faults = Pick<IncidentStore, "lastEnded" | "end">;
type Fault = Omit<Incident, "isOutage" | "count">;

interface FaultRecorder {
  readonly incidents: Faults;
  readonly client: Pick<Client, "list">;
}

/** Twice the longest pause in a crash loop, so that a loop is one entry. */
const repeatsWithinMs = 600_000;

/** Only one server writes the faults of a `node`. A fault that is not newer than the last one is known already. */
async function record(incidents: Faults, node: string, fault: Fault): Promise<void> {
  const { id, namespace, name, text, startMs, endMs = startMs } = fault;
  const key = `${namespace}/${name} on ${node}: ${text}`;
  const last = await incidents.lastEnded(key);
  if (last !== undefined && last.lastMs >= endMs) return;
  const repeat = last &&
    startMs - last.lastMs <= repeatsWithinMs && {
      startMs: last.firstMs,
      count: id === incidentIds.fullDisk ? 1 : last.count + 1,
    };
  await incidents.end(incidentEntry("Fault", key, { ...fault, isOutage: false, endMs, ...repeat }));
}

async function killDetails(client: FaultRecorder["client"], pod: Observed<Pod>, container: string): Promise<string> {
  const advice = ". --memory sets another limit";
  if (hasMemorySetting(pod, container)) return advice;
  const nodes = await client.list(nodeKind).catch(() => undefined);
  const ceiling = ceilingOf(pod, container, nodes?.items ?? []);
  return ceiling === undefined ? "" : `: ${ceilingKillText(ceiling)}${advice}`;
}

/** Without `exit`, one of the container's processes was killed for lack of memory, and the container runs on. */
export async function recordContainerFault(
  { incidents, client }: FaultRecorder,
  pod: Observed<Pod>,
  container: string,
  atMs: number,
  exit?: Termination,
): Promise<void> {
  const { metadata, spec } = pod;
  const { labels, annotations } = metadata;
  // Commands have entries of their own.
  const isCommand = isRunPod(metadata) || labels?.[scheduledForLabel] || annotations?.[releaseCommandAnnotation];
  if (isCommand || labels?.[helperLabel]) return;
  const { service } = appAndServiceOf(metadata, container, () => [], undefined);
  const limit = spec.containers.find(({ name }) => name === container)?.resources?.limits?.memory;
  const victim = `${exit ? "" : "a process of "}${service}${limit ? `, which has a limit of ${limit},` : ""}`;
  const hint = exit && fullHeapHint(pod, container, exit.exitCode);
  const [id, text] =
    exit === undefined || exit.reason === "OOMKilled"
      ? [incidentIds.outOfMemory, `${victim} was killed for lack of memory${await killDetails(client, pod, container)}`]
      : [incidentIds.crash, `${service} crashed with ${terminationText(exit)}${hint ? `, ${hint}` : ""}`];
  const fault = { id, namespace: metadata.namespace ?? "", name: workloadNameOf(metadata), text, startMs: atMs };
  await record(incidents, spec.nodeName ?? "", fault);
}

async function recordEvent(incidents: Faults, client: Client, event: Observed<Event>): Promise<void> {
  const { name = "", kind, fieldPath = "" } = event.involvedObject;
  const { namespace = "" } = event.metadata;
  const endMs = lastSeenMs(event);
  if (event.reason === processKilledReason) {
    const pod = await client.get(podKind, { namespace, name }).catch(ignoreNotFound);
    return pod && recordContainerFault({ incidents, client }, pod, /\{(.*)\}/.exec(fieldPath)?.[1] ?? "", endMs);
  }
  // The users of other namespaces can write Events too.
  if (kind !== "Node" || namespace !== "default") return;
  const { items } = await client.list(podKind, { fieldSelector: `spec.nodeName=${name}` });
  const fault = { id: incidentIds.fullDisk, name: "", text: `the disk of the server ${name} was full`, endMs };
  for (const namespace of new Set(items.map(({ metadata }) => metadata.namespace ?? "")))
    await record(incidents, name, { ...fault, namespace, startMs: timeMs(event.firstTimestamp) ?? endMs });
}

/** Runs on the leader until `signal` is aborted. Nodes report these faults as Events, because agents have no store. */
export async function recordReportedFaults(
  options: Pick<Env, "clock" | "random" | "log"> & { readonly incidents: Faults; readonly client: Client },
  signal: AbortSignal,
): Promise<void> {
  const { incidents, client, log } = options;
  let queue = Promise.resolve();
  const add = (event: Observed<Event>) => {
    queue = queue
      .then(() => (signal.aborted ? undefined : recordEvent(incidents, client, event)))
      .catch((error: unknown) => log.debug("cannot record a fault", { error: describeError(error) }));
  };
  const watch = (reason: string) => {
    const events = new Informer(eventKind, { ...options, select: { fieldSelector: `reason=${reason}` } });
    events.on({ add, update: add });
    return events.run(signal);
  };
  await Promise.all([processKilledReason, diskFullReason].map(watch));
  await queue;
}
