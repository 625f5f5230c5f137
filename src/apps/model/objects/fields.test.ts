import { expect, test } from "bun:test";
import * as fields from "./fields.ts";

test("the accessors read valid objects", () => {
  const container = { name: "web", env: [{ name: "A", value: "1" }], ports: [{ containerPort: 80 }] };
  const deployment = { spec: { template: { spec: { containers: [container] } } } };
  const [first] = fields.mainContainersOf(fields.templateOf(deployment)?.spec);
  expect(fields.envOf(first)).toEqual(container.env);
  expect(fields.containerPortsOf(first)).toEqual(container.ports);
  const ingress = { spec: { rules: [{ http: { paths: [{ path: "/a" }] } }, { host: "b" }] } };
  expect(fields.ingressRulesOf(ingress).flatMap(fields.rulePathsOf)).toEqual([{ path: "/a" }]);
});

test.each([[null], ["text"], [5], [[null, "text", 5]]])(
  "no accessor throws or lists %p where an object belongs",
  (wrong) => {
    const withEverywhere = (inner: unknown) => {
      const keys = ["metadata", "spec", "status", "http", "ports", "rules", "paths", "env", "containers", "conditions"];
      return Object.fromEntries(keys.map((key) => [key, inner]));
    };
    for (const object of [wrong, withEverywhere(wrong)])
      for (const accessor of Object.values(fields)) expect([accessor(object) ?? []].flat()).toEqual([]);
    const nested = { spec: withEverywhere(wrong), status: withEverywhere(wrong), http: withEverywhere(wrong) };
    for (const accessor of Object.values(fields)) expect([accessor(nested) ?? []].flat()).toEqual([]);
  },
);
