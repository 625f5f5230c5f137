/** Starts a hold on every node, and follows the swap, so that its end does not depend on the deploying client. */

import { type Authorizer, authorize } from "../../api/authorization.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import type { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { type HoldRequest, holdsPath, maxDrainMs, maxHoldMs } from "../../wherry_api/networking/holds.ts";
import { composeServiceOf } from "../../wherry_api/storage/image_volumes.ts";
import type { CallerRoute } from "../api/caller_routes.ts";
import { readyNodeNames } from "../checks/cluster_checks.ts";
import { checkPortsOperation } from "../checks/operations.ts";
import { beginHold, callHolds, callOptions, HoldRequestSchema } from "./operation.ts";
import { readyPodOf, type SwappedService, swapState } from "./swap_state.ts";

interface SwapOptions {
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

export interface HoldRouteOptions extends SwapOptions {
  readonly authorizer: Authorizer;
}

const pollMs = { swap: 100, released: 1000 };
/** A caller that has not changed the Deployment after this time has failed, or was killed. */
const abandonedMs = 5000;

export function holdRoute(options: HoldRouteOptions): CallerRoute {
  /** The latest swap of each Deployment. An earlier one must not end its hold. */
  const latest = new Map<string, HoldRequest>();
  return {
    path: holdsPath,
    async handle(request, { identity }) {
      if (request.method !== "POST") throw new StatusError(405, "MethodNotAllowed", `${holdsPath} takes only POST`);
      const hold = await readJson(request, HoldRequestSchema);
      const patch = { identity, verb: "patch", namespace: hold.namespace };
      authorize(options.authorizer, { ...patch, group: "apps", resource: "deployments" });
      authorize(options.authorizer, { ...patch, group: "", resource: "services" });
      const key = `${hold.namespace}/${hold.deployment}`;
      const isLatest = () => latest.get(key) === hold;
      const before = await readService(options.client, hold);
      const oldPod = before.deployment.spec.replicas === 0 ? undefined : readyPodOf(before.pods);
      if (oldPod === undefined) return Response.json({ isHeld: false });
      const swap = new Swap(options, hold, before);
      latest.set(key, hold);
      try {
        return Response.json({ isHeld: await swap.begin(oldPod) });
      } finally {
        void swap.follow(isLatest).finally(() => isLatest() && latest.delete(key));
      }
    },
  };
}

/**
 * Holds the requests to the apps of pods that the caller is about to delete, until their replacements are ready.
 * `released` resolves when the nodes can end the holds without this server.
 */
export async function holdForRestart(
  options: SwapOptions,
  pods: readonly Observed<Pod>[],
): Promise<{ readonly released: Promise<unknown> }> {
  const { client } = options;
  const releases: Promise<void>[] = [];
  const holdFor = async (pod: Observed<Pod>) => {
    const service = composeServiceOf(pod);
    if (service === undefined) return;
    const { namespace, project } = service;
    const { items } = await client.list(serviceKind, { namespace, labelSelector: `${composeProjectLabel}=${project}` });
    const services = items.map(({ metadata }) => metadata.name);
    const hold = { namespace, deployment: service.service, services, keepsTemplate: true };
    const swap = new Swap(options, hold, await readService(client, hold));
    const follow = (onFinished: () => void) => void swap.follow(() => true, onFinished).finally(onFinished);
    await swap.begin(pod).finally(() => void releases.push(new Promise(follow)));
  };
  // The restart must not fail for want of a hold.
  await Promise.allSettled(pods.map(holdFor));
  return { released: Promise.all(releases) };
}

async function readService(client: Client, { namespace, deployment: name }: HoldRequest): Promise<SwappedService> {
  const deployment = await client.get(deploymentKind, { namespace, name });
  const labels = Object.entries(deployment.spec.selector?.matchLabels ?? {}).map((label) => label.join("="));
  return { deployment, pods: (await client.list(podKind, { namespace, labelSelector: labels.join() })).items };
}

class Swap {
  readonly #options: SwapOptions;
  readonly #hold: HoldRequest;
  readonly #before: SwappedService;
  readonly #nodes: string[] = [];
  #didListen = false;

  constructor(options: SwapOptions, hold: HoldRequest, before: SwappedService) {
    this.#options = options;
    this.#hold = hold;
    this.#before = before;
  }

  /** Resolves when the old pods may stop, to whether anything is held. */
  async begin(oldPod: Observed<Pod>): Promise<boolean> {
    this.#didListen = (await this.#listens(oldPod)) === true;
    const drain = async (node: string) => {
      if (await beginHold(this.#options, node, this.#hold, maxDrainMs)) this.#nodes.push(node);
    };
    await Promise.all((await readyNodeNames(this.#options.client)).map(drain));
    return this.#nodes.length > 0;
  }

  /** Goes on after the new pod is ready, because it may still crash while the nodes wait for its first answer. */
  async follow(isLatest: () => boolean, onFinished?: () => void): Promise<void> {
    const { client, clock, signal } = this.#options;
    const startMs = clock.monotonicMs();
    const tellNodes = (step: "finish" | "cancel") =>
      isLatest() && Promise.all(this.#nodes.map((node) => this.#call(node, step)));
    let isFinished = false;
    while (this.#nodes.length > 0 && isLatest() && !signal.aborted && clock.monotonicMs() - startMs < maxHoldMs) {
      await sleep(clock, isFinished ? pollMs.released : pollMs.swap, signal);
      const state = await readService(client, this.#hold).then(
        (now) => swapState(this.#before, now, this.#hold.keepsTemplate),
        (error: unknown) => (isNotFound(error) ? "down" : "swapping"),
      );
      if (state === "down" || (state === "unchanged" && clock.monotonicMs() - startMs > abandonedMs))
        return void (await tellNodes("cancel"));
      // A database without a health check is ready before it listens.
      if (typeof state === "string" || isFinished || (this.#didListen && (await this.#listens(state)) === false))
        continue;
      isFinished = true;
      await tellNodes("finish");
      onFinished?.();
    }
  }

  /** Whether other pods can connect to any port. The check of a closed port, such as 0, lists the open ones. */
  async #listens({ metadata, spec }: Observed<Pod>): Promise<boolean | undefined> {
    const request = { pods: [{ uid: metadata.uid, ports: [0] }], isFresh: true };
    const result = await this.#options.nodeRpc
      .call(spec.nodeName ?? "", checkPortsOperation, request, callOptions)
      .catch(() => undefined);
    return result?.items[0]?.listening.some(({ address }) => !/^(127\.|::1$)/.test(address));
  }

  #call(node: string, step: "finish" | "cancel") {
    return callHolds(this.#options.nodeRpc, node, this.#hold, step);
  }
}
