/**
 * Tests the full lifecycle of every served kind through the API, using the kind's example file,
 * src/kinds/examples/GROUP/PLURAL.VERSION[.GROUP].yaml. The last YAML document in the file is the example object, with
 * a status if the kind has one. Earlier documents are objects that must exist first. The test fails for a kind without
 * an example.
 */
import { describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import { allKinds } from "../kinds/all.ts";
import type { AnyKind } from "../kinds/kind.ts";
import { isRecord } from "../lib/record.ts";
import type { CoreRequest } from "./core.ts";
import { verbsOf } from "./http/api_resources.ts";
import { toTable } from "./http/codec/table.ts";
import { admin, rejectionOf, TestCluster, valueAt, WatchReader } from "./registry/cluster.test_support.ts";
import type { Fields } from "./registry/object.ts";

const directory = join(import.meta.dirname, "../kinds/examples");
const nameOf = ({ plural, version, group }: AnyKind) =>
  [plural, version, group].filter((part) => part !== "").join(".");
const pathOf = (kind: AnyKind) => `${kind.group.split(".")[0] || "core"}/${nameOf(kind)}.yaml`;

function documentsOf(kind: AnyKind): Fields[] {
  const file = join(directory, pathOf(kind));
  if (!existsSync(file)) throw new Error(`${kind.kind} has no example: write src/kinds/examples/${pathOf(kind)}`);
  return parseAllDocuments(readFileSync(file, "utf8")).map((document) => {
    const object: unknown = document.toJS();
    if (!isRecord(object)) throw new Error(`${file}: a document is not an object`);
    return object;
  });
}

/** Sends API requests for the objects of one kind. */
class Client {
  readonly #cluster: TestCluster;
  readonly #kind: AnyKind;

  constructor(cluster: TestCluster, kind: AnyKind) {
    this.#cluster = cluster;
    this.#kind = kind;
  }

  async send(verb: CoreRequest["verb"], request: Partial<CoreRequest> = {}): Promise<Fields> {
    const { object } = await this.#cluster.core.call({
      ...this.#target(),
      verb,
      query: { fieldValidation: "Strict" },
      ...request,
      body: structuredClone(request.body),
    });
    if (!isRecord(object)) throw new Error("the response is not an object");
    return object;
  }

  watch(): WatchReader {
    const abort = new AbortController();
    return new WatchReader(this.#cluster.core.watch({ ...this.#target(), query: {} }, abort.signal), abort);
  }

  #target() {
    const { group, version, plural, namespaced } = this.#kind;
    return { identity: admin, resource: { group, version, plural }, ...(namespaced ? { namespace: "default" } : {}) };
  }
}

async function runLifecycle(kind: AnyKind): Promise<void> {
  const cluster = await TestCluster.started();
  const documents = documentsOf(kind);
  const { status, ...example } = documents.pop() ?? {};
  for (const prerequisite of documents) {
    const prerequisiteKind = allKinds.find(
      (each) => each.apiVersion === prerequisite.apiVersion && each.kind === prerequisite.kind,
    );
    if (prerequisiteKind === undefined) throw new Error(`no kind for ${prerequisite.apiVersion} ${prerequisite.kind}`);
    await new Client(cluster, prerequisiteKind).send("create", { body: prerequisite });
  }
  const client = new Client(cluster, kind);
  const verbs = verbsOf(kind);
  if (!verbs.includes("create")) {
    // A kind without a create verb is read-only. The server supplies its objects, so the example must already exist.
    const { items } = await client.send("list");
    expect(items).toContainEqual(example);
    expect(await client.send("get", { name: String(valueAt(example, "metadata.name")) })).toEqual(example);
    return;
  }
  const created = await client.send("create", { body: example });
  if (!verbs.includes("get")) return;

  const name = String(valueAt(created, "metadata.name"));
  const { apiVersion, metadata, ...exampleFields } = example;
  expect(created).toMatchObject({ apiVersion, metadata: Object(metadata), ...exampleFields });
  for (const field of ["uid", "creationTimestamp", "resourceVersion"])
    expect(valueAt(created, `metadata.${field}`)).toMatch(/./);
  expect(await client.send("get", { name })).toEqual(created);
  const list = await client.send("list");
  expect(list).toMatchObject({ kind: `${kind.kind}List`, apiVersion: kind.apiVersion });
  expect(list.items).toContainEqual(created);
  const watch = client.watch();
  const nextEvent = async () => {
    for (;;) {
      const event = await watch.next();
      if (valueAt(event?.object, "metadata.name") === name) return event;
    }
  };
  expect(await nextEvent()).toEqual({ type: "ADDED", object: created });

  const nowMs = cluster.clock.now();
  const table = toTable(list, kind.columns, {
    includeObject: "None",
    metaVersion: "v1",
    nowMs,
    includeColumnDefinitions: true,
  });
  const cells = valueAt(table, "rows.0.cells");
  expect(cells).toHaveLength(kind.columns.length);
  for (const cell of Array.isArray(cells) ? cells : []) expect(String(cell)).not.toMatch(/undefined|NaN|\[object/);

  if (verbs.includes("patch")) {
    const patches: [type: string, body: unknown][] = [
      ["application/merge-patch+json", { metadata: { annotations: { merged: "1" } } }],
      ["application/strategic-merge-patch+json", { metadata: { annotations: { strategic: "2" } } }],
      ["application/json-patch+json", [{ op: "add", path: "/metadata/annotations/listed", value: "3" }]],
    ];
    for (const [patchType, body] of patches) {
      const patched = await client.send("patch", { name, patchType, body });
      expect(await nextEvent()).toEqual({ type: "MODIFIED", object: patched });
    }
    const patched = await client.send("get", { name });
    expect(patched.metadata).toMatchObject({ annotations: { merged: "1", strategic: "2", listed: "3" } });
    expect(withoutMetadata(patched)).toEqual(withoutMetadata(created));

    // Applying the example again changes only managedFields.
    const query = { fieldManager: "example", force: "true", fieldValidation: "Strict" };
    const patchType = "application/apply-patch+yaml";
    const applied = await client.send("patch", { name, patchType, query, body: example });
    expect(withoutMetadata(applied)).toEqual(withoutMetadata(created));
    expect(valueAt(applied, "metadata.managedFields")).toContainEqual(expect.objectContaining({ manager: "example" }));
    expect(await nextEvent()).toEqual({ type: "MODIFIED", object: applied });
  }

  if (kind.status) {
    expect(status, "the example shows no status").toBeDefined();
    const current = await client.send("get", { name });
    const updated = await client.send("update", { name, subresource: "status", body: { ...current, status } });
    expect(updated).toMatchObject({ status: Object(status) });
    // Expect no event if the example's status is empty, because the update then changes nothing. This applies to
    // CSINode, whose status fields are all behind a disabled feature gate.
    if (Object.keys(Object(status)).length > 0)
      expect(await nextEvent()).toEqual({ type: "MODIFIED", object: updated });
    expect(await client.send("get", { name, subresource: "status" })).toEqual(updated);
    // The main resource ignores status changes.
    expect(await client.send("update", { name, body: { ...updated, status: {} } })).toEqual(updated);
  }

  const before = await client.send("get", { name });
  if (verbs.includes("update")) expect(await client.send("update", { name, body: before })).toEqual(before);
  if (!verbs.includes("delete")) return;
  await client.send("delete", { name, body: { gracePeriodSeconds: 0 } });
  const deletionEvent = await nextEvent();
  if (deletionEvent?.type === "MODIFIED") {
    // A finalizer blocks the deletion.
    expect(valueAt(deletionEvent.object, "metadata.deletionTimestamp")).toMatch(/./);
    return;
  }
  expect(deletionEvent?.type).toBe("DELETED");
  expect((await rejectionOf(client.send("get", { name }))).code).toBe(404);
}

function withoutMetadata({ metadata, ...rest }: Fields): Fields {
  return rest;
}

describe("create, read, list, watch, patch, apply, status and delete:", () => {
  for (const kind of allKinds) test(nameOf(kind), () => runLifecycle(kind));
});

test("every example belongs to a served kind", () => {
  const served = new Set(allKinds.map(pathOf));
  expect(
    readdirSync(directory, { recursive: true, encoding: "utf8" })
      .filter((path) => path.endsWith(".yaml"))
      .filter((file) => !served.has(file)),
  ).toEqual([]);
});

test.each([
  ["devicetaintrules", { taint: { key: "a", effect: "NoExecute" } }, "this rule has no effect"],
  ["csidrivers", { nodeAllocatableUpdatePeriodSeconds: 60 }, "nodeAllocatableUpdatePeriodSeconds has no effect"],
])("%s: returns a warning for a setting that Wherry does not implement", async (plural, spec, text) => {
  const cluster = await TestCluster.started();
  const { warnings } = await cluster.send(
    "create",
    plural,
    { namespace: undefined },
    { metadata: { name: "a" }, spec },
  );
  expect(warnings?.join()).toContain(text);
});
