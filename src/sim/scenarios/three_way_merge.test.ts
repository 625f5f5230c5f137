import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { threeWayPatch } from "../../apps/model/patch/three_way_patch.ts";
import { Pod } from "../../kinds/core/pod.ts";
import { strategicMerge } from "../../kinds/machinery/patch/strategic_merge.ts";

/**
 * Tests the three-way merge of client-side `kubectl apply` against a simple model, `expectedMerge`. In the model:
 * - Values in the new manifest win.
 * - Keys that were dropped from the manifest since the last apply are removed.
 * - Keys that other clients added to the live object stay.
 */
type Values = Readonly<Record<string, string>>;

const values = fc.dictionary(fc.constantFrom("a", "b", "c", "d", "e"), fc.constantFrom("1", "2"));

function expectedMerge(lastApplied: Values, next: Values, live: Values): Values {
  const survivingEntries = Object.entries(live).filter(([key]) => !(key in lastApplied) || key in next);
  return { ...Object.fromEntries(survivingEntries), ...next };
}

const podOf = (labels: Values, env: Values) => ({
  metadata: { name: "web", labels },
  spec: { containers: [{ name: "c", env: Object.entries(env).map(([name, value]) => ({ name, value })) }] },
});

function valuesOf(pod: unknown): { readonly labels: Values; readonly env: Values } {
  const { metadata, spec } = pod as { metadata: { labels?: Values }; spec: ReturnType<typeof podOf>["spec"] };
  const env = spec.containers.flatMap((container) => container.env ?? []);
  return { labels: metadata.labels ?? {}, env: Object.fromEntries(env.map(({ name, value }) => [name, value])) };
}

test("a three-way merge matches the model and is idempotent", () => {
  fc.assert(
    fc.property(fc.tuple(values, values, values), fc.tuple(values, values, values), (labels, env) => {
      const [lastApplied, next, live] = [0, 1, 2].map((at) => podOf(labels[at] ?? {}, env[at] ?? {}));
      if (!lastApplied || !next || !live) throw new Error("three states are needed");
      const patch = threeWayPatch(lastApplied, next, live, Pod);
      const merged = patch === undefined ? live : strategicMerge(Pod, live, patch);
      expect(valuesOf(merged)).toEqual({ labels: expectedMerge(...labels), env: expectedMerge(...env) });
      expect(threeWayPatch(next, next, merged, Pod)).toBeUndefined();
    }),
  );
});
