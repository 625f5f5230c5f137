import type { Informer } from "../../client/informer.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { type Service, serviceKind } from "../../kinds/core/service.ts";
import type { ControlContext } from "../context.ts";
import { type EndpointNodes, watchEndpointNodes } from "./service_nodes.ts";

export interface LoadBalancerWatch {
  readonly services: Informer<Service>;
  readonly nodes: Informer<Node>;
  readonly endpointNodes: EndpointNodes;
  readonly synced: readonly Promise<unknown>[];
  /** A queue with a single key. All Services are planned together, because they compete for addresses and ports. */
  readonly queue: WorkQueue;
  /** Enqueues the queue's single key. Called on every change of a Service, node or EndpointSlice. */
  enqueue(): void;
}

/** Watches the objects that determine each Service's address and the node that announces it. */
export function watchLoadBalancers({ informers, clock }: ControlContext): LoadBalancerWatch {
  const services = informers.of(serviceKind);
  const nodes = informers.of(nodeKind);
  const endpointNodes = watchEndpointNodes(informers);
  const queue = new WorkQueue(clock);
  const enqueue = () => queue.add("all");
  services.on({ add: enqueue, update: enqueue, delete: enqueue });
  nodes.on({ add: enqueue, update: enqueue, delete: enqueue });
  endpointNodes.onChange(enqueue);
  return {
    services,
    nodes,
    endpointNodes,
    synced: [services.synced, nodes.synced, endpointNodes.synced],
    queue,
    enqueue,
  };
}
