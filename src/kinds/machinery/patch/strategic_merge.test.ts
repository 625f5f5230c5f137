import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { copyJson, deepFreeze, equalJson, type Fields } from "../../../lib/json/fields.ts";
import { Deployment } from "../../apps/deployment.ts";
import { Pod } from "../../core/pod.ts";
import { Service } from "../../core/service.ts";
import { strategicMerge } from "./strategic_merge.ts";

const pod = (containers: unknown, otherFields: Fields = {}) => deepFreeze({ spec: { containers, ...otherFields } });

describe("lists of objects", () => {
  test("are merged by their merge key", () => {
    const original = pod([
      { name: "a", image: "1", env: [{ name: "X", value: "1" }] },
      { name: "b", image: "1" },
    ]);
    const patch = { spec: { containers: [{ name: "a", image: "2", env: [{ name: "Y", value: "2" }] }] } };
    expect(strategicMerge(Pod, original, patch)).toEqual({
      spec: {
        containers: [
          {
            name: "a",
            image: "2",
            env: [
              { name: "Y", value: "2" },
              { name: "X", value: "1" },
            ],
          },
          { name: "b", image: "1" },
        ],
      },
    });
  });

  test("support $patch: delete for one item, and $patch: replace for the list", () => {
    const original = pod([{ name: "a" }, { name: "b" }]);
    expect(strategicMerge(Pod, original, { spec: { containers: [{ name: "a", $patch: "delete" }] } })).toEqual(
      pod([{ name: "b" }]),
    );
    const replace = { spec: { containers: [{ $patch: "replace" }, { name: "c" }] } };
    expect(strategicMerge(Pod, original, replace)).toEqual(pod([{ name: "c" }]));
  });

  test("are ordered by $setElementOrder", () => {
    const original = pod([{ name: "sidecar" }, { name: "a" }, { name: "b" }]);
    const patch = {
      spec: {
        "$setElementOrder/containers": [{ name: "b" }, { name: "a" }, { name: "c" }],
        containers: [{ name: "c", image: "3" }],
      },
    };
    expect(strategicMerge(Pod, original, patch)).toEqual(
      pod([{ name: "sidecar" }, { name: "b" }, { name: "a" }, { name: "c", image: "3" }]),
    );
  });

  test("accept the patch that kubectl set image sends", () => {
    const original = deepFreeze({
      spec: { template: { spec: { containers: [{ name: "nginx", image: "nginx", ports: [{ containerPort: 80 }] }] } } },
    });
    const patch = {
      spec: {
        template: {
          spec: {
            "$setElementOrder/containers": [{ name: "nginx" }],
            containers: [{ image: "nginx:2", name: "nginx" }],
          },
        },
      },
    };
    expect(strategicMerge(Deployment, original, patch)).toEqual({
      spec: {
        template: { spec: { containers: [{ name: "nginx", image: "nginx:2", ports: [{ containerPort: 80 }] }] } },
      },
    });
  });

  test("are replaced if their field has no merge key", () => {
    const original = deepFreeze({ spec: { clusterIPs: ["10.43.0.1"], ports: [{ port: 80 }, { port: 81 }] } });
    const patch = { spec: { clusterIPs: ["10.43.0.2"], ports: [{ port: 80, name: "http" }] } };
    expect(strategicMerge(Service, original, patch)).toEqual({
      spec: { clusterIPs: ["10.43.0.2"], ports: [{ port: 80, name: "http" }, { port: 81 }] },
    });
  });
});

describe("lists of scalars", () => {
  const original = deepFreeze({ metadata: { finalizers: ["a/x", "b/x", "c/x"] } });

  test("merge as sets", () => {
    expect(strategicMerge(Pod, original, { metadata: { finalizers: ["d/x", "a/x"] } })).toEqual({
      metadata: { finalizers: ["d/x", "a/x", "b/x", "c/x"] },
    });
  });

  test("support $deleteFromPrimitiveList", () => {
    const patch = { metadata: { "$deleteFromPrimitiveList/finalizers": ["b/x", "z/x"] } };
    expect(strategicMerge(Pod, original, patch)).toEqual({ metadata: { finalizers: ["a/x", "c/x"] } });
  });

  test("are ordered by $setElementOrder", () => {
    const patch = { metadata: { "$setElementOrder/finalizers": ["c/x", "b/x"] } };
    expect(strategicMerge(Pod, original, patch)).toEqual({ metadata: { finalizers: ["a/x", "c/x", "b/x"] } });
  });
});

describe("objects", () => {
  test("merge key by key, and null deletes a field", () => {
    const original = deepFreeze({ metadata: { labels: { a: "1", b: "2" }, annotations: { x: "y" } } });
    const patch = { metadata: { labels: { a: null, c: "3" }, annotations: null } };
    expect(strategicMerge(Pod, original, patch)).toEqual({ metadata: { labels: { b: "2", c: "3" } } });
  });

  test("keep only the fields in $retainKeys", () => {
    const original = deepFreeze({ spec: { strategy: { type: "RollingUpdate", rollingUpdate: { maxSurge: 1 } } } });
    const patch = { spec: { strategy: { $retainKeys: ["type"], type: "Recreate" } } };
    expect(strategicMerge(Deployment, original, patch)).toEqual({ spec: { strategy: { type: "Recreate" } } });
  });

  test("are replaced by $patch: replace and emptied by $patch: delete", () => {
    const original = deepFreeze({ spec: { securityContext: { runAsUser: 1 }, hostname: "x" } });
    expect(strategicMerge(Pod, original, { spec: { securityContext: { $patch: "replace", runAsGroup: 2 } } })).toEqual({
      spec: { securityContext: { runAsGroup: 2 }, hostname: "x" },
    });
    expect(strategicMerge(Pod, original, { spec: { securityContext: { $patch: "delete" } } })).toEqual({
      spec: { securityContext: {}, hostname: "x" },
    });
  });

  test("that the patch adds are stripped of directives, deleted items and nulls", () => {
    const patch = {
      spec: {
        containers: [
          { name: "a", image: null, env: [{ name: "X", $patch: "delete" }] },
          { name: "b", $patch: "delete" },
        ],
        "$setElementOrder/containers": [{ name: "a" }],
      },
    };
    expect(strategicMerge(Pod, {}, patch)).toEqual({ spec: { containers: [{ name: "a", env: [] }] } });
  });
});

test.each([
  [{ spec: { $patch: "grow" } }, "unknown patch type: grow in map"],
  [{ spec: { containers: [{ image: "x" }] } }, "does not contain declared merge key: name"],
  [{ spec: { containers: ["x"] } }, "items of a list that merges by name must be objects"],
  [{ spec: { $retainKeys: "x" } }, "$retainKeys must be a list"],
  [{ spec: { "$setElementOrder/containers": [{ name: "b" }], containers: [{ name: "a" }] } }, "doesn't match"],
  [{ spec: { "$deleteFromPrimitiveList/x": "y" } }, "must be a list"],
])("%j is rejected", (patch, message) => {
  expect(() => strategicMerge(Pod, pod([{ name: "a" }]), patch)).toThrow(message);
});

interface EnvVar {
  readonly name: string;
  readonly value: string;
}

const arbitraryEnvList = fc
  .uniqueArray(fc.constantFrom("a", "b", "c", "d", "e"), { maxLength: 5 })
  .chain((names) =>
    fc.tuple(...names.map((name) => fc.record<EnvVar>({ name: fc.constant(name), value: fc.constantFrom("1", "2") }))),
  );

/** The patch that kubectl computes between two versions of a list whose merge key is `name`. */
function listPatch(from: readonly EnvVar[], to: readonly EnvVar[]): Fields {
  const changed = to.filter((item) => !from.some((other) => equalJson(other, item)));
  const removed = from.filter((item) => !to.some((other) => other.name === item.name));
  return {
    "$setElementOrder/env": to.map(({ name }) => ({ name })),
    env: [...changed, ...removed.map(({ name }) => ({ name, $patch: "delete" }))],
  };
}

const withEnv = (env: unknown) => pod([{ name: "c", env }]);

test("kubectl's patch between two lists yields the target list in the right order", () => {
  fc.assert(
    fc.property(arbitraryEnvList, arbitraryEnvList, (from, to) => {
      const original = withEnv(from);
      const patch = { spec: { containers: [{ name: "c", ...listPatch(from, to) }] } };
      expect(strategicMerge(Pod, original, patch)).toEqual(withEnv(to));
    }),
    { numRuns: 500 },
  );
});

test("an item that another client added survives kubectl's patch", () => {
  fc.assert(
    fc.property(arbitraryEnvList, arbitraryEnvList, fc.nat(5), (from, to, insertIndex) => {
      const otherClientsItem = { name: "foreign", value: "x" };
      const live = [...from];
      live.splice(insertIndex, 0, otherClientsItem);
      const patch = { spec: { containers: [{ name: "c", ...listPatch(from, to) }] } };
      const env = (strategicMerge(Pod, withEnv(live), patch) as { spec: { containers: { env: EnvVar[] }[] } }).spec
        .containers[0]?.env;
      expect(env?.filter(({ name }) => name !== "foreign")).toEqual([...to]);
      expect(env?.filter(({ name }) => name === "foreign")).toEqual([otherClientsItem]);
    }),
    { numRuns: 500 },
  );
});

test("patches are idempotent, and do not modify the original", () => {
  fc.assert(
    fc.property(arbitraryEnvList, arbitraryEnvList, arbitraryEnvList, (from, a, b) => {
      const original = withEnv(from);
      const before = copyJson(original);
      const patch = { spec: { containers: [{ name: "c", ...listPatch(a, b) }] } };
      const once = strategicMerge(Pod, original, patch);
      expect(strategicMerge(Pod, once, patch)).toEqual(once);
      expect(original).toEqual(before);
    }),
  );
});
