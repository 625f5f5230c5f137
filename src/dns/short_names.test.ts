import { expect, test } from "bun:test";
import { clusterRecordsOf } from "./cluster_records.ts";
import { ShortNames } from "./short_names.ts";

test.each(["shared:backend", "backend"])("a copy and other projects do not find each other on %s", (network) => {
  const members = [
    ["store", "db", network],
    ["copy", "db", network],
    ["copy", "added", network],
    ["blog", "app", "shared:backend"],
  ];
  const services = members.map(([namespace, name, networks], index) => ({
    metadata: { namespace, name, annotations: { "compose.wherry.io/networks": networks } },
    spec: { clusterIP: `10.43.0.${index}` },
  }));
  const namespaces = [{ metadata: { name: "copy", annotations: { "wherry.io/copy-of": "store" } } }];
  const records = clusterRecordsOf({ namespaces, slices: [], services } as never).services.map((service) => ({
    ...service,
    pods: [{ name: "pod", address: `${service.namespace}/${service.name}` }],
  }));
  const names = new ShortNames({ domain: "cluster.local", addresses: [], namespaces: [], services: records });
  expect(names.find("db", "blog/app")).toEqual(["10.43.0.0"]);
  expect(names.find("db", "copy/added")).toEqual(["10.43.0.1"]);
  expect([names.find("app", "copy/db"), names.find("app", "copy/added")]).toEqual([[], []]);
});
