import { expect, test } from "bun:test";
import { withoutSharedWrites } from "./copy.ts";

test.each([
  [{ containers: [{ ports: [{ containerPort: 80 }] }] }, 1],
  [{ containers: [{ ports: [{ containerPort: 80, hostPort: 8080 }] }] }, 0],
  [{ containers: [], hostNetwork: true }, 0],
])("a copy does not compete for the original's host ports: %j", (spec, replicas) => {
  const object = { apiVersion: "apps/v1", spec: { replicas: 1, template: { spec } } };
  expect(withoutSharedWrites({ plural: "deployments", object }).copy?.object).toMatchObject({ spec: { replicas } });
});
