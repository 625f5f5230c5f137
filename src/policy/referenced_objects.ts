import type { Client } from "../client/client.ts";
import { Informer } from "../client/informer.ts";
import type { Clock } from "../env/clock.ts";
import type { Log } from "../env/log.ts";
import type { Random } from "../env/random.ts";
import { type Namespace, namespaceKind } from "../kinds/core/namespace.ts";
import { type Node, nodeKind } from "../kinds/core/node.ts";
import { type Pod, podKind } from "../kinds/core/pod.ts";
import { type Service, serviceKind } from "../kinds/core/service.ts";
import { type Gateway, gatewayKind } from "../kinds/gateway/gateway.ts";
import { type GatewayClass, gatewayClassKind, gatewayControllerName } from "../kinds/gateway/gateway_class.ts";
import type { KubeObject, Observed } from "../kinds/kind.ts";
import type { Frontend } from "./ingress_proxy.ts";
import { localTargetsOf } from "./local_ports.ts";
import { policyPod } from "./policy_pod.ts";
import { gatewayFrontends, nodeFrontends } from "./proxy_frontends.ts";

export interface ReferencedObjectsOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly nodeName: string;
}

/**
 * Watches the objects that NetworkPolicies refer to: pods, namespaces, Services, Nodes and Gateways. The watches use
 * memory, so they run only while policies exist.
 */
export class ReferencedObjects {
  readonly pods: Informer<Pod>;
  readonly services: Informer<Service>;
  readonly #namespaces: Informer<Namespace>;
  readonly #nodes: Informer<Node>;
  readonly #gateways: Informer<Gateway>;
  readonly #gatewayClasses: Informer<GatewayClass>;
  readonly #shutdown = new AbortController();
  readonly synced: Promise<unknown>;

  /** `onChange` is called when a field that policies depend on changes. */
  constructor(options: ReferencedObjectsOptions, onChange: () => void) {
    const watch = <T extends KubeObject>(informer: Informer<T>, relevantFieldsOf: (object: Observed<T>) => unknown) => {
      informer.on({
        add: onChange,
        update: (object, old) => {
          if (JSON.stringify(relevantFieldsOf(object)) !== JSON.stringify(relevantFieldsOf(old))) onChange();
        },
        delete: onChange,
      });
      // `run` never throws, and stops when the signal is aborted.
      void informer.run(this.#shutdown.signal);
      return informer;
    };
    this.pods = watch(new Informer(podKind, options), (pod) => policyPod(pod, options.nodeName));
    this.services = watch(new Informer(serviceKind, options), localTargetsOf);
    this.#namespaces = watch(new Informer(namespaceKind, options), ({ metadata }) => metadata.labels);
    this.#nodes = watch(new Informer(nodeKind, options), nodeFrontends);
    this.#gateways = watch(new Informer(gatewayKind, options), (gateway) => [
      gateway.spec.gatewayClassName,
      gatewayFrontends(gateway),
    ]);
    this.#gatewayClasses = watch(new Informer(gatewayClassKind, options), ({ spec }) => spec.controllerName);
    // Do not wait for the Gateway informer, which may never sync if a user has replaced the Gateway CRD. It is safe to
    // go on without Gateways, because a missing Gateway can only make the firewall rules stricter.
    this.synced = Promise.all([this.pods.synced, this.#namespaces.synced, this.#nodes.synced, this.services.synced]);
  }

  /** The IPs and ports at which Ingresses and Gateways are served. */
  get frontends(): Frontend[] {
    const isWherryGateway = ({ spec }: Observed<Gateway>) =>
      this.#gatewayClasses.get(undefined, spec.gatewayClassName)?.spec.controllerName === gatewayControllerName;
    return [
      ...this.#nodes.list().flatMap(nodeFrontends),
      ...this.#gateways.list().filter(isWherryGateway).flatMap(gatewayFrontends),
    ];
  }

  get namespaceLabels(): ReadonlyMap<string, Readonly<Record<string, string>>> {
    return new Map(this.#namespaces.list().map(({ metadata }) => [metadata.name, metadata.labels ?? {}]));
  }

  stop(): void {
    this.#shutdown.abort();
  }
}
