import { expect, test } from "bun:test";
import type { Service } from "../kinds/core/service.ts";
import type { Endpoint, EndpointSlice } from "../kinds/discovery/endpoint_slice.ts";
import type { Live } from "../kinds/kind.ts";
import { clusterRecordsOf } from "./cluster_records.ts";

const commonMetadata = {
  uid: "u",
  resourceVersion: "1",
  creationTimestamp: "2026-01-01T00:00:00Z",
  namespace: "default",
};
const service = (name: string, spec: NonNullable<Service["spec"]>): Live<Service> => ({
  apiVersion: "v1",
  kind: "Service",
  metadata: { ...commonMetadata, name },
  spec,
  status: {},
});
const slice = (name: string, endpoints: Endpoint[], addressType = "IPv4"): Live<EndpointSlice> => ({
  apiVersion: "discovery.k8s.io/v1",
  kind: "EndpointSlice",
  metadata: { ...commonMetadata, name, labels: { "kubernetes.io/service-name": "db" } },
  addressType,
  endpoints,
  ports: [{ name: "sql", port: 5432 }],
});

test("only ready endpoints get records, and the input order does not matter", () => {
  const services = [
    service("db", { clusterIP: "None", clusterIPs: ["None"], ports: [{ name: "sql", port: 1 }] }),
    service("away", { type: "ExternalName", externalName: "DB.Example.com." }),
    service("address", { type: "ExternalName", externalName: "192.0.2.9" }),
    service("no-cluster-ip", { ports: [{ port: 1 }] }),
  ];
  const slices = [
    slice("b", [{ addresses: ["10.42.0.2"], hostname: "db-0", conditions: { ready: true } }]),
    slice("a", [{ addresses: ["10.42.0.3"] }, { addresses: ["10.42.0.4"], conditions: { ready: false } }]),
    slice("c", [{ addresses: ["10.42.0.5"], conditions: { ready: false } }]),
    slice("d", [{ addresses: ["db.example.com"] }], "FQDN"),
  ];
  const records = clusterRecordsOf({ namespaces: [], services, slices });
  const ports = [{ name: "sql", protocol: "tcp", port: 5432 }];
  expect(records.services).toEqual([
    { namespace: "default", name: "away", alias: "db.example.com", ports: [], endpoints: [] },
    {
      namespace: "default",
      name: "db",
      ports: [{ name: "sql", protocol: "tcp", port: 1 }],
      endpoints: [
        { ports, members: [{ address: "10.42.0.3" }] },
        { ports, members: [{ address: "10.42.0.2", hostname: "db-0" }] },
      ],
    },
  ]);
  expect(clusterRecordsOf({ namespaces: [], services: services.toReversed(), slices: slices.toReversed() })).toEqual(
    records,
  );
});
