import { expect, test } from "bun:test";
import { conflictsOf, patchOf, withoutManagers, yamlOf } from "./manifest.ts";

test("an object reads in the usual order, and the same to kubectl", () => {
  const object = {
    status: {},
    data: { a: "yes", b: "0644" },
    metadata: { managedFields: [] },
    kind: "K",
    apiVersion: "v1",
  };
  expect(yamlOf(withoutManagers(object))).toBe(
    'apiVersion: v1\nkind: K\nmetadata: {}\ndata:\n  a: "yes"\n  b: "0644"\nstatus: {}\n',
  );
});

test("only what was changed is sent, and a field that two have changed is named", () => {
  const base = { spec: { replicas: 1, paused: true, ports: [80], time: null }, status: { ready: 1 } };
  const mine = patchOf(base, { ...base, spec: { replicas: 2, ports: [80, 443], time: null } });
  expect(mine).toEqual({ spec: { replicas: 2, paused: null, ports: [80, 443] } });
  expect(conflictsOf(mine, { spec: { replicas: 2 }, status: { ready: 0 } })).toEqual([]);
  expect(conflictsOf(mine, { spec: { ports: [8080] } })).toEqual(["spec.ports"]);
});
