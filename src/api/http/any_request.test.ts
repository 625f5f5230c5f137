/**
 * Fuzzes the HTTP handler and the real API core with nearly valid requests, built by recombining the paths, queries,
 * headers and bodies of ordinary requests. No request may cause an internal error. For a longer run, use `bun run fuzz
 * any_request`.
 */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { parseAllDocuments } from "yaml";
import { isRecord } from "../../lib/record.ts";
import { TestCluster } from "../registry/cluster.test_support.ts";
import type { Fields } from "../registry/object.ts";
import { testServer } from "./http.test_support.ts";

const cluster = await TestCluster.started();
const { core, kinds } = cluster;
const directory = join(import.meta.dirname, "../../kinds/examples");
const server = testServer({ core, kinds, authorizer: core.authorizer });
const json = "application/json";
const send = (path: string, method: string, type: string, object: unknown) =>
  server.fetch(path, { method, headers: { "content-type": type }, body: JSON.stringify(object) });

/**
 * One example object of every kind, with its collection path. Building this list also creates the examples and their
 * prerequisites in the cluster.
 */
const examples = await Promise.all(
  readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".yaml"))
    .map(async (file) => {
      const documents = parseAllDocuments(readFileSync(join(directory, file), "utf8")).map((each): unknown =>
        each.toJS(),
      );
      const objects = documents.filter(isRecord).map((object) => {
        const kind = kinds.kinds.find((each) => each.kind === object.kind && each.apiVersion === object.apiVersion);
        if (kind === undefined) throw new Error(`${file} has an object of an unknown kind`);
        const root = kind.group === "" ? `/api/${kind.version}` : `/apis/${kind.group}/${kind.version}`;
        const path = `${root}/${kind.namespaced ? "namespaces/default/" : ""}${kind.plural}`;
        return { path, name: isRecord(object.metadata) ? String(object.metadata.name) : "x", object };
      });
      for (const { path, object } of objects) await send(path, "POST", json, object);
      const example = objects.at(-1);
      if (example === undefined) throw new Error(`${file} has no object`);
      return example;
    }),
);

const oddValues = fc.constantFrom<unknown>(
  ...[
    null,
    true,
    -1,
    0,
    1.5,
    1e300,
    2 ** 53,
    "",
    "a",
    "A b",
    "-",
    "0.0.0.0",
    "::",
    "1Gi",
    "1e999",
    "2026-01-01T00:00:00Z",
    "*",
    "é😀",
    "\0",
    "..",
    "%s",
  ],
  ...[
    [],
    [null],
    [[]],
    [{}],
    {},
    { a: null },
    { "": "" },
    { name: "x" },
    [{ name: "x" }, { name: "x" }],
    { $patch: "delete" },
    { $patch: "x" },
  ],
);

/**
 * Returns a copy of the object with the edits applied. `editType` specifies what happens to the selected field:
 * - 0: it is removed.
 * - 1: it is replaced with a list of two copies.
 * - 2: it is copied to a misspelled key.
 * - Any other number: it is set to `value`.
 */
function withEdits(
  object: unknown,
  edits: readonly { readonly fieldIndex: number; readonly editType: number; readonly value: unknown }[],
) {
  const copy: unknown = structuredClone(object);
  for (const { fieldIndex, editType, value } of edits) {
    const locations: { readonly parent: Fields | unknown[]; readonly key: string }[] = [];
    const walk = (parent: unknown) => {
      if (typeof parent !== "object" || parent === null) return;
      const fields = parent as Fields;
      for (const key of Object.keys(parent)) {
        locations.push({ parent: fields, key });
        walk(fields[key]);
      }
    };
    walk(copy);
    const location = locations[fieldIndex % Math.max(locations.length, 1)];
    if (location === undefined) continue;
    const fields = location.parent as Fields;
    if (editType === 0) delete fields[location.key];
    else if (editType === 1) fields[location.key] = [fields[location.key], fields[location.key]];
    else if (editType === 2) fields[`${location.key}x`] = fields[location.key];
    else fields[location.key] = structuredClone(value);
  }
  return copy;
}

const edits = fc.array(fc.record({ fieldIndex: fc.nat(), editType: fc.nat(8), value: oddValues }), { maxLength: 3 });
/**
 * Generates the valid value most of the time, because a request that fails an early check never reaches the later
 * checks.
 */
const mostlyValid = <T>(valid: T, other: fc.Arbitrary<T>) =>
  fc.oneof({ weight: 6, arbitrary: fc.constant(valid) }, { weight: 1, arbitrary: other });
const segments = fc.constantFrom(
  ..."namespaces default watch status scale log exec proxy eviction binding token approval finalize ephemeralcontainers pods nodes x .. %2F %00 %zz a:b:c v1 apps".split(
    " ",
  ),
);
const query = fc.array(
  fc.tuple(
    fc.constantFrom(
      ..."limit continue resourceVersion resourceVersionMatch labelSelector fieldSelector dryRun fieldManager fieldValidation force timeoutSeconds timeout gracePeriodSeconds propagationPolicy sendInitialEvents allowWatchBookmarks includeObject pretty orphanDependents".split(
        " ",
      ),
    ),
    fc.oneof(
      fc.constantFrom(
        "",
        "1",
        "-1",
        "0",
        "true",
        "All",
        "a=b",
        "metadata.name=x",
        "a in (b,",
        "!a",
        "Strict",
        "Exact",
        "NotOlderThan",
        "9".repeat(30),
        "eyJ2IjoibWV0YS5rOHMuaW8vdjEiLCJydiI6MX0",
      ),
      fc.string({ maxLength: 8 }),
    ),
  ),
  { maxLength: 3 },
);
const contentTypes = fc.constantFrom(
  ..."application/json application/yaml application/merge-patch+json application/strategic-merge-patch+json application/json-patch+json application/apply-patch+yaml application/vnd.kubernetes.protobuf text/plain ;;=".split(
    " ",
  ),
);
const accept = fc.constantFrom(
  "application/json",
  "application/json;as=Table;v=v1;g=meta.k8s.io",
  "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io",
  "application/yaml",
  ",;q=",
  "*/*",
);

const bodyTypes: Readonly<Record<string, readonly string[]>> = {
  PATCH: ["merge-patch+json", "strategic-merge-patch+json", "json-patch+json", "apply-patch+yaml"],
};
const request = fc.constantFrom("GET", "POST", "PUT", "PUT", "PATCH", "PATCH", "PATCH", "DELETE").chain((method) =>
  fc.record({
    method: fc.constant(method),
    example: fc.constantFrom(...examples),
    includesName: mostlyValid(method !== "POST", fc.boolean()),
    extraSegments: mostlyValid<string[]>([], fc.array(segments, { maxLength: 2 })),
    query: mostlyValid<[string, string][]>([], query),
    type: fc
      .constantFrom(...(bodyTypes[method] ?? ["json"]).map((type) => `application/${type}`))
      .chain((type) => mostlyValid(type, contentTypes)),
    accept: mostlyValid(json, accept),
    edits,
    newName: fc.constantFrom("a", "b", "c", "d"),
    leadingCharsToDrop: mostlyValid(0, fc.nat(9)),
  }),
);

const jsonPatchOf = (object: unknown, value: unknown) => [
  { op: "add", path: "/metadata/labels", value: { a: "b" } },
  { op: "replace", path: "/spec", value: isRecord(object) ? object.spec : value },
  { op: "copy", from: "/metadata/labels", path: "/metadata/annotations" },
];

test("no request causes an internal error", async () => {
  const statuses = new Set<number>();
  await fc.assert(
    fc.asyncProperty(
      request,
      async ({ example, includesName, extraSegments, method, type, newName, leadingCharsToDrop, ...rest }) => {
        const path = [example.path, ...(includesName ? [example.name] : []), ...extraSegments].join("/");
        const search = new URLSearchParams(rest.query.map(([name, value]) => [name, value]));
        // Delete only as a dry run, so that the objects still exist for later requests.
        if (method === "DELETE") search.set("dryRun", "All");
        const original = structuredClone(example.object);
        if (method === "POST" && isRecord(original.metadata)) original.metadata.name = newName;
        const object = withEdits(original, rest.edits);
        const body = JSON.stringify(
          type.includes("json-patch") ? jsonPatchOf(object, rest.edits[0]?.value ?? {}) : object,
        );
        const headers = { "content-type": type, accept: rest.accept };
        const options = { method, headers, body: method === "DELETE" ? "{}" : body.slice(leadingCharsToDrop) };
        const response = await server.fetch(`${path}?${search}`, method === "GET" ? { headers } : options);
        statuses.add(response.status);
        if (response.status < 500) return void (await response.body?.cancel());
        const text = await response.text();
        // Two errors are expected. A proxy request gets ServiceUnavailable, because the test has no nodes or backends.
        // A request for a future resourceVersion gets Timeout.
        if (response.status !== 500 && /ServiceUnavailable|Timeout/.test(text)) return;
        // Kubernetes also returns this 500 if an apply configuration does not match the schema.
        if (text.includes("failed to create typed patch object")) return;
        expect(`${method} ${path}?${search} ${type}\n${body}\n${response.status} ${text}`).toBe("");
      },
    ),
    { numRuns: 400 },
  );
  for (const status of [200, 201, 400, 404, 422]) expect(statuses).toContain(status);
}, 120_000);
