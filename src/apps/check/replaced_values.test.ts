import { expect, test } from "bun:test";
import { replacedValuesOf } from "./replaced_values.ts";

test("each replaced variable and setting is named once, without a variable's value or a stop", () => {
  const container = "spec.template.spec.containers[web]";
  const fields = [
    { path: `${container}.env[TOKEN].value`, before: "secret" },
    { path: `${container}.env[TOKEN].valueFrom.secretKeyRef.key`, after: "TOKEN" },
    { path: `${container}.image`, before: "tide:2", after: "tide:1" },
    { path: "spec.replicas", before: "0", after: "1" },
  ];
  const object = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
  expect(replacedValuesOf([{ action: "change", object, fields }])).toEqual({
    variables: ["TOKEN of web"],
    settings: ["image of web (tide:2 runs)"],
  });
  expect(replacedValuesOf([{ action: "create", object, fields }])).toEqual({ variables: [], settings: [] });
});
