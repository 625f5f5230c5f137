/** Judges a candidate that does not speak HTTP, such as PHP-FPM, by the app's domains. See DESIGN.md. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { readDomainChecks } from "../../../client/rest/checks.ts";
import { readList } from "../../../client/rest/object.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import { serviceSelects } from "../../../health/diagnosis/routing.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import { endpointSliceKind } from "../../../kinds/discovery/endpoint_slice.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { type GateRefusal, hasReadyContainers, isTriedOut, tryingOut } from "../../../wherry_api/deploy/gate.ts";
import type { HoldRequest } from "../../../wherry_api/networking/holds.ts";
import { composeServiceOf } from "../../../wherry_api/storage/image_volumes.ts";
import { readPodChecks } from "../../model/readiness/site.ts";
import { type Expectation, refusalOf } from "./verdict.ts";

export interface TryoutTraffic {
  /** Makes the proxies hold the Services' new requests until `work` has ended. */
  holdDuring<T>(hold: HoldRequest, work: () => Promise<T>): Promise<T>;
  /** Closes the idle connections from these addresses to a pod. */
  closeConnections(pod: Observed<Pod>, clients: readonly string[]): Promise<void>;
}

export interface TryoutContext {
  readonly api: RestClient;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly traffic: TryoutTraffic;
  /** Whether the candidate has failed a check before. It may then be the reason why a domain fails. */
  readonly wasRefused: boolean;
  /** Sets the candidate's gate. It opens if there is no refusal, and the `old` pod then stays without traffic. */
  readonly setGate: (refusal: GateRefusal | undefined, old?: Observed<Pod>) => Promise<void>;
}

const pollMs = 50;
const maxSwitchMs = 5000;
/** How long the nodes get to apply an EndpointSlice. */
const settleMs = 500;

/** Closes the gate itself, because visitors may go on only after a refused pod has left the endpoints again. */
export async function tryOut(
  context: TryoutContext,
  candidate: Observed<Pod>,
  expectation: Expectation,
): Promise<GateRefusal | undefined> {
  const { api, traffic, setGate } = context;
  const { namespace = "", name } = candidate.metadata;
  const live = (await readDomainChecks(api, namespace, { isFresh: true })).filter(({ cause }) => cause !== "noPods");
  const front = await readFront(api, candidate);
  // A repair must not wait for a domain that fails already.
  if (!front.hasTryout && !context.wasRefused && refusalOf(expectation, live) !== undefined) return undefined;
  return traffic.holdDuring({ namespace, deployment: name, services: front.services }, async () => {
    let refusal: GateRefusal | undefined = { reason: "Starting", message: "it could not be checked yet" };
    try {
      await setGate(tryingOut);
      if (await waitForEndpoint(context, candidate, true)) {
        await Promise.all(front.replaced.map((pod) => traffic.closeConnections(pod, front.addresses)));
        const checks = (await Promise.all(front.pods.map((pod) => readPodChecks(api, pod)))).flat();
        const found = refusalOf(expectation, checks);
        refusal = found && { ...found, message: `through it, ${found.message}` };
      }
      return refusal;
    } finally {
      await setGate(refusal, front.predecessor);
      if (refusal !== undefined) {
        await waitForEndpoint(context, candidate, false);
        await traffic.closeConnections(candidate, front.addresses);
      }
    }
  });
}

async function readFront(api: RestClient, candidate: Observed<Pod>) {
  const { namespace, labels = {} } = candidate.metadata;
  const select = { labelSelector: `${composeProjectLabel}=${labels[composeProjectLabel]}` };
  const [routes, services, pods] = await Promise.all([
    readDomainChecks(api, namespace, { skipsApps: true }),
    readList(api, serviceKind, namespace, select),
    readList(api, podKind, namespace, select),
  ]);
  const routed = services.filter(({ metadata }) => routes.some(({ service }) => service?.name === metadata.name));
  const createdMs = ({ metadata }: Observed<Pod>) => timeMs(metadata.creationTimestamp) ?? 0;
  const running = pods
    .filter((pod) => hasReadyContainers(pod) && pod.metadata.deletionTimestamp === undefined)
    .sort((a, b) => createdMs(b) - createdMs(a));
  const newest = routed.flatMap((one) => running.find(({ metadata }) => serviceSelects(one, metadata.labels)) ?? []);
  const proxies = running.filter(({ metadata }) => routed.some((one) => serviceSelects(one, metadata.labels)));
  const service = composeServiceOf(candidate)?.service;
  const replaced = running.filter(
    (pod) => composeServiceOf(pod)?.service === service && pod.metadata.uid !== candidate.metadata.uid,
  );
  const ownerOf = ({ metadata }: Observed<Pod>) => metadata.ownerReferences?.[0]?.uid;
  return {
    /** The Services with a domain. */
    services: routed.map(({ metadata }) => metadata.name),
    /** The newest pod of each, because the candidate may need the new proxy. */
    pods: [...new Set(newest)],
    addresses: proxies.flatMap(({ status }) => status.podIP ?? []),
    replaced,
    /** The old version's pod, if it is the only other one. A candidate cannot carry the load of several. */
    predecessor: replaced.length === 1 ? replaced.find((pod) => ownerOf(pod) !== ownerOf(candidate)) : undefined,
    hasTryout: pods.some(isTriedOut),
  };
}

/** Returns false if the EndpointSlices have not changed in time. */
async function waitForEndpoint(
  { api, clock, signal }: TryoutContext,
  { metadata: { namespace, uid } }: Observed<Pod>,
  isWanted: boolean,
): Promise<boolean> {
  for (const untilMs = clock.monotonicMs() + maxSwitchMs; clock.monotonicMs() < untilMs && !signal.aborted;) {
    const endpoints = (await readList(api, endpointSliceKind, namespace)).flatMap((slice) => slice.endpoints ?? []);
    const isDone = endpoints.some((one) => one.targetRef?.uid === uid && one.conditions?.ready) === isWanted;
    await sleep(clock, isDone ? settleMs : pollMs, signal);
    if (isDone) return true;
  }
  return false;
}
