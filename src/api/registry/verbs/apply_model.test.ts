import { expect, setDefaultTimeout, test } from "bun:test";
import * as fc from "fast-check";
import { isConflict } from "../../../kinds/meta/status_error.ts";
import { TestCluster, valueAt } from "../cluster.test_support.ts";

setDefaultTimeout(60_000);

interface Write {
  readonly method: "apply" | "force" | "update";
  readonly manager: string;
  readonly data: Readonly<Record<string, string>>;
}

const writeSequences = fc.array(
  fc.record<Write>({
    method: fc.constantFrom("apply", "force", "update"),
    manager: fc.constantFrom("ann", "ben", "cyd"),
    data: fc.dictionary(fc.constantFrom("a", "b", "c", "d"), fc.constantFrom("1", "2")),
  }),
  { minLength: 1, maxLength: 12 },
);

/** A model of field management for a flat map, as the Kubernetes documentation describes it. */
class Model {
  data: Record<string, string> = {};
  readonly owners = new Map<string, Set<string>>();

  /** Applies a write to the model. Returns false, and changes nothing, if there is a conflict. */
  write({ method, manager, data }: Write): boolean {
    const writer = `${manager} ${method === "update" ? "Update" : "Apply"}`;
    const ownersOf = (key: string) => this.owners.get(key) ?? new Set<string>();
    const changed = Object.keys(data).filter((key) => this.data[key] !== data[key]);
    if (method === "apply" && changed.some((key) => [...ownersOf(key)].some((owner) => owner !== writer))) return false;
    for (const key of changed) this.owners.set(key, new Set([writer]));
    for (const key of Object.keys(this.data)) {
      if (key in data) continue;
      const owners = ownersOf(key);
      if (method === "update") owners.clear();
      else if (!owners.delete(writer)) continue;
      if (owners.size === 0) {
        delete this.data[key];
        this.owners.delete(key);
      }
    }
    if (method !== "update") for (const key of Object.keys(data)) this.owners.set(key, ownersOf(key).add(writer));
    Object.assign(this.data, data);
    return true;
  }
}

function ownersIn(object: unknown): Map<string, Set<string>> {
  const owners = new Map<string, Set<string>>();
  const entries = valueAt(object, "metadata.managedFields");
  for (const { manager, operation, fieldsV1 } of Array.isArray(entries) ? entries : [])
    for (const fieldKey of Object.keys(valueAt(fieldsV1, "f:data") ?? {}))
      if (fieldKey !== ".")
        owners.set(fieldKey.slice(2), (owners.get(fieldKey.slice(2)) ?? new Set()).add(`${manager} ${operation}`));
  return owners;
}

test("values and field managers match the model after any sequence of applies and updates", async () => {
  await fc.assert(
    fc.asyncProperty(writeSequences, async (sequence) => {
      const cluster = await TestCluster.started();
      const model = new Model();
      // Let the "base" manager own a label throughout, because the server stops tracking fields once an object has no
      // managers.
      const base = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "web", labels: { kept: "1" } } };
      const query = { fieldManager: "base", force: "true" };
      const patchOptions = { name: "web", patchType: "application/apply-patch+yaml" };
      await cluster.send("patch", "configmaps", { ...patchOptions, query }, base);
      for (const write of sequence) {
        const { method, manager, data } = write;
        const body = { ...base, data: { ...data } };
        // Omit `data` if it is empty. Applying an empty map takes ownership of the map itself, which the model does not
        // cover.
        const dataField = Object.keys(data).length === 0 ? {} : { data: { ...data } };
        const config = { apiVersion: "v1", kind: "ConfigMap", ...dataField };
        const applyOptions = { ...patchOptions, query: { fieldManager: manager, force: String(method === "force") } };
        const send = () =>
          method === "update"
            ? cluster.send("update", "configmaps", { name: "web", userAgent: manager }, body)
            : cluster.send("patch", "configmaps", applyOptions, config);
        let accepted = true;
        try {
          await send();
        } catch (error) {
          if (!isConflict(error)) throw error;
          accepted = false;
        }
        expect(accepted).toBe(model.write(write));
        const object = await cluster.get("configmaps", "web");
        expect(object.data ?? {}).toEqual(model.data);
        expect(ownersIn(object)).toEqual(model.owners);
        if (!accepted) continue;
        cluster.clock.advance(1000);
        // Repeating the write must change nothing.
        expect((await send()).object).toBe(object);
      }
    }),
    { numRuns: 25 },
  );
});
