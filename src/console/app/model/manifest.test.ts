import { expect, test } from "bun:test";
import { conflictsOf, patchOf, withoutApplyMetadata, yamlOf } from "./manifest.ts";

test("the YAML output uses the usual key order, and quotes strings that look like booleans or numbers", () => {
  const object = {
    status: {},
    data: { a: "yes", b: "0644" },
    metadata: { managedFields: [] },
    kind: "K",
    apiVersion: "v1",
  };
  expect(yamlOf(withoutApplyMetadata(object))).toBe(
    'apiVersion: v1\nkind: K\nmetadata: {}\ndata:\n  a: "yes"\n  b: "0644"\nstatus: {}\n',
  );
});

test("a patch contains only the changes, and conflicting fields are reported", () => {
  const base = { spec: { replicas: 1, paused: true, ports: [80], time: null }, status: { ready: 1 } };
  const localPatch = patchOf(base, { ...base, spec: { replicas: 2, ports: [80, 443], time: null } });
  expect(localPatch).toEqual({ spec: { replicas: 2, paused: null, ports: [80, 443] } });
  expect(conflictsOf(localPatch, { spec: { replicas: 2 }, status: { ready: 0 } })).toEqual([]);
  expect(conflictsOf(localPatch, { spec: { ports: [8080] } })).toEqual(["spec.ports"]);
});
