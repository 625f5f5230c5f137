/** The benchmark's Services: a few that receive the load, and any number of others with four endpoints each. */
import type { Service } from "../../src/kinds/core/service.ts";
import type { EndpointSlice } from "../../src/kinds/discovery/endpoint_slice.ts";
import { backend } from "./load.ts";

export const nodeName = "bench";
export const targetServices = { kernel: "10.43.0.9", relayed: "10.43.0.10", changing: "10.43.0.11" } as const;
export const servicePorts = { reply: 80, bulk: 81, udp: 53 } as const;
const endpointsEach = 4;

export interface BenchObjects {
  readonly services: Service[];
  readonly slices: EndpointSlice[];
}

export function benchObjects(others: number): BenchObjects {
  const services: Service[] = [];
  const slices: EndpointSlice[] = [];
  for (const [name, address] of Object.entries(targetServices)) {
    services.push(service(name, address, name === "relayed" ? { "wherry.io/retry-refused": "true" } : undefined));
    slices.push(slice(name, name === "changing" ? [] : [backend.address]));
  }
  for (let n = 0; n < others; n++) {
    services.push(service(`other-${n}`, `10.43.${1 + (n >> 7)}.${1 + (n & 127)}`));
    const addresses = Array.from(
      { length: endpointsEach },
      (_, at) => `10.42.${1 + (n >> 6)}.${1 + (n & 63) * 4 - 1 + at}`,
    );
    slices.push(slice(`other-${n}`, addresses));
  }
  return { services, slices };
}

function service(name: string, clusterIP: string, annotations?: Record<string, string>): Service {
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: { namespace: "default", name, ...(annotations && { annotations }) },
    spec: {
      type: "ClusterIP",
      clusterIP,
      clusterIPs: [clusterIP],
      ipFamilies: ["IPv4"],
      sessionAffinity: "None",
      internalTrafficPolicy: "Cluster",
      ports: Object.entries(servicePorts)
        // The filler Services have only one port, so that the reported number of endpoints is exact.
        .filter(([port]) => !name.startsWith("other") || port === "reply")
        .map(([port, number]) => ({ name: port, port: number, protocol: port === "udp" ? "UDP" : "TCP" })),
    },
    status: { loadBalancer: {} },
  };
}

export function slice(of: string, addresses: readonly string[]): EndpointSlice {
  return {
    apiVersion: "discovery.k8s.io/v1",
    kind: "EndpointSlice",
    metadata: { namespace: "default", name: of, labels: { "kubernetes.io/service-name": of } },
    addressType: "IPv4",
    endpoints: addresses.map((address) => ({
      addresses: [address],
      conditions: { ready: true, serving: true, terminating: false },
      nodeName: address === backend.address ? nodeName : "other",
    })),
    ports: Object.entries(backend.ports)
      .filter(([port]) => !of.startsWith("other") || port === "reply")
      .map(([port, number]) => ({ name: port, port: number, protocol: port === "udp" ? "UDP" : "TCP" })),
  };
}
