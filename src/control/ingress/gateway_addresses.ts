import type { Client } from "../../client/client.ts";
import { gatewayServiceName } from "../../ingress/gateway/gateway_service.ts";
import type { Node } from "../../kinds/core/node.ts";
import { type Service, serviceKind } from "../../kinds/core/service.ts";
import { type EndpointSlice, endpointSliceKind } from "../../kinds/discovery/endpoint_slice.ts";
import type { Gateway } from "../../kinds/gateway/gateway.ts";
import { editable, type Kind, type KubeObject, type Observed } from "../../kinds/kind.ts";
import { isAlreadyExists, isNotFound } from "../../kinds/meta/status_error.ts";
import { controllerReference } from "../ownership.ts";
import { same } from "../same.ts";

/** MetalLB's annotation for requesting an address, which the load balancer pool also honours. */
const wantedAddress = "metallb.io/loadBalancerIPs";

/** From the pool to the nodes, where the proxy listens on the Service's node ports. */
export function gatewayService(gateway: Observed<Gateway>): Service {
  const { namespace } = gateway.metadata;
  const asked = gateway.spec.addresses?.find(({ type = "IPAddress", value }) => type === "IPAddress" && value)?.value;
  const ports = [...new Set(gateway.spec.listeners.map(({ port }) => port))].sort((a, b) => a - b);
  return {
    metadata: {
      namespace,
      name: gatewayServiceName(gateway),
      labels: { "gateway.networking.k8s.io/gateway-name": gateway.metadata.name },
      ...(asked ? { annotations: { [wantedAddress]: asked } } : {}),
      ownerReferences: [controllerReference(gateway)],
    },
    spec: {
      type: "LoadBalancer",
      // The node that has the address serves its callers itself, and sees who they are.
      externalTrafficPolicy: "Local",
      ports: ports.map((port) => ({ name: `port-${port}`, port, protocol: "TCP", targetPort: port })),
    },
  };
}

/** Every ready node is behind it. */
export function gatewaySlice(service: Observed<Service>, nodes: readonly Observed<Node>[]): EndpointSlice {
  const { namespace, name } = service.metadata;
  const endpoints = nodes.flatMap(({ metadata, status }) => {
    const isReady = status.conditions?.some((one) => one.type === "Ready" && one.status === "True") === true;
    const address = status.addresses?.find(({ type }) => type === "InternalIP")?.address;
    return address === undefined || !isReady
      ? []
      : [{ addresses: [address], nodeName: metadata.name, conditions: { ready: true } }];
  });
  return {
    metadata: {
      namespace,
      name,
      labels: { "kubernetes.io/service-name": name, "endpointslice.kubernetes.io/managed-by": "wherry-gateways" },
      ownerReferences: [controllerReference(service)],
    },
    addressType: "IPv4",
    endpoints: endpoints.sort((a, b) => (a.nodeName < b.nodeName ? -1 : 1)),
    ports: (service.spec.ports ?? []).map((one) => ({
      ...(one.name ? { name: one.name } : {}),
      protocol: "TCP",
      port: one.nodePort ?? one.port,
    })),
  };
}

/** Keeps the Service and resolves to its addresses; none until the pool has given one. */
export async function reconcileGatewayAddress(
  client: Client,
  gateway: Observed<Gateway>,
  nodes: readonly Observed<Node>[],
): Promise<string[]> {
  const wanted = gatewayService(gateway);
  const portsOf = ({ spec }: Observed<Service>) => (spec.ports ?? []).map(({ port }) => port);
  const service = await keep(client, serviceKind, wanted, (present) =>
    same(
      portsOf(present),
      wanted.spec?.ports?.map(({ port }) => port),
    )
      ? undefined
      : {
          ...present,
          spec: {
            ...present.spec,
            // Ports that stay keep their node ports.
            ports: wanted.spec?.ports?.map((one) => present.spec.ports?.find(({ port }) => port === one.port) ?? one),
          },
        },
  );
  const slice = gatewaySlice(service, nodes);
  await keep(client, endpointSliceKind, slice, (present) =>
    same([present.endpoints, present.ports], [slice.endpoints, slice.ports])
      ? undefined
      : { ...present, endpoints: slice.endpoints, ports: slice.ports },
  );
  return (service.status.loadBalancer?.ingress ?? []).flatMap(({ ip }) => ip ?? []);
}

/** `changed`: the object as it should be; undefined: it is. */
async function keep<T extends KubeObject>(
  client: Client,
  kind: Kind<T>,
  wanted: T,
  changed: (present: Observed<T>) => unknown,
): Promise<Observed<T>> {
  const { namespace, name = "" } = wanted.metadata ?? {};
  for (;;) {
    const present = await client.get(kind, { namespace, name }).catch((error: unknown) => {
      if (!isNotFound(error)) throw error;
      return undefined;
    });
    if (present !== undefined) {
      const next = changed(present);
      // Sound: what `changed` returns is the object with other parts of it.
      return next === undefined ? present : client.update(kind, editable(next) as NoInfer<T>);
    }
    try {
      return await client.create(kind, wanted as NoInfer<T>);
    } catch (error) {
      if (!isAlreadyExists(error)) throw error;
    }
  }
}
