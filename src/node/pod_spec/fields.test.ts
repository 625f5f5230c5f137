/**
 * Checks that no PodSpec field is accepted and then ignored. If a field is added to the schema, these tests fail until
 * the field table has an entry for it.
 */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { PodSpec } from "../../kinds/core/pod/spec.ts";
import { fieldType, type Json, type Type } from "../../kinds/schema.ts";
import { type FieldValues, fieldTable } from "./field_table.test_support.ts";
import { type PodRun, runPod } from "./pod_run.test_support.ts";

function leavesOf(type: Type, path: readonly string[] = []): string[] {
  if (type.type === "list") return leavesOf(type.item, path);
  if (type.type !== "message") return [path.join(".")];
  // Skip fields whose feature gate is off, because the API server drops them with a warning.
  const enabledFields = Object.entries(type.fields).filter(([, { options }]) => options.disabledGate === undefined);
  return enabledFields.flatMap(([name, field]) => leavesOf(fieldType(field), [...path, name]));
}

const leaves = leavesOf(PodSpec);
const isWithin = (leaf: string, path: string) => leaf === path || leaf.startsWith(`${path}.`);

/**
 * Returns a copy of `current` with `value` set at `path`. If the path passes through a list, only the list's first item
 * is changed.
 */
function withValue(type: Type, current: Json | undefined, path: readonly string[], value: Json): Json {
  const [name, ...rest] = path;
  if (name === undefined) return value;
  if (type.type === "list") {
    const [first, ...others] = Array.isArray(current) ? current : [];
    return [withValue(type.item, first, path, value), ...others];
  }
  const field = type.type === "message" ? type.fields[name] : undefined;
  if (field === undefined) throw new Error(`the schema has no field ${name}`);
  const object = typeof current === "object" && !Array.isArray(current) ? current : {};
  return { ...object, [name]: withValue(fieldType(field), object?.[name], rest, value) };
}

const runs = new Map<string, Promise<PodRun>>();

/**
 * Runs a pod with the given settings. The container under test, "x", is a regular, init or ephemeral container,
 * depending on `path`.
 */
function run(path: string, ...settings: FieldValues[]): Promise<PodRun> {
  const x = { name: "x", image: "busybox" };
  const others = [
    { name: "other", image: "nginx" },
    { name: "limited", image: "nginx", resources: { limits: { cpu: "1", memory: "1Gi" } } },
  ];
  const containers = path.includes("resourceFieldRef") ? others : others.slice(0, 1);
  let spec: Json = { containers: [x, ...(containers === others ? others : [])] };
  if (isWithin(path, "initContainers")) spec = { containers, initContainers: [{ ...x, restartPolicy: "Always" }] };
  if (isWithin(path, "ephemeralContainers")) spec = { containers, ephemeralContainers: [x] };
  for (const [at, value] of settings.flatMap((one) => Object.entries(one)))
    spec = withValue(PodSpec, spec, at.split("."), value);
  const key = JSON.stringify(spec);
  const result = runs.get(key) ?? runPod(JSON.parse(key));
  runs.set(key, result);
  return result;
}

function sourceText(source: string): string {
  const path = join(import.meta.dir, "..", "..", source);
  if (!statSync(path).isDirectory()) return readFileSync(path, "utf8");
  const files = readdirSync(path).filter((name) => name.endsWith(".ts") && !name.includes(".test"));
  return files.map((name) => readFileSync(join(path, name), "utf8")).join("\n");
}

/**
 * Returns true if the path can be skipped to save time. Init and ephemeral containers use the same code as regular
 * containers, so they are only spot-checked: a field such as `securityContext` is tested with its first subfield only.
 * This function adds the path's field to `seen`. Set `ALL_POD_FIELDS=1` to test all subfields.
 */
function canSkipPath(path: string, seen: Set<string>): boolean {
  const field = /^(init|ephemeral)Containers\.\w+/.exec(path)?.[0];
  if (field === undefined || process.env.ALL_POD_FIELDS) return false;
  return seen.size === seen.add(field).size;
}

test("the table covers exactly the fields of the PodSpec schema", () => {
  const covers = (leaf: string) => (entry: (typeof fieldTable)[number]) =>
    entry.kind === "implemented" ? leaf === entry.path : isWithin(leaf, entry.path);
  expect(leaves.filter((leaf) => !fieldTable.some(covers(leaf)))).toEqual([]);
  expect(fieldTable.filter((entry) => !leaves.some((leaf) => covers(leaf)(entry)))).toEqual([]);
});

test("a field that the kubelet does not read has no effect on the recorded kubelet actions", async () => {
  for (const setting of [{ schedulerName: "other" }, { "containers.ports.containerPort": 80 }])
    expect((await run("", setting)).trace).toBe((await run("")).trace);
});

test("each implemented field changes what the kubelet does", async () => {
  const seen = new Set<string>();
  const problems: string[] = [];
  for (const entry of fieldTable) {
    if (entry.kind !== "implemented") continue;
    const { path, base, value } = entry;
    if (canSkipPath(path, seen)) continue;
    const withoutField = await run(path, base);
    const withField = await run(path, base, { [path]: value });
    if (!withField.started) problems.push(`${path}: the container did not start: ${withField.warnings}`);
    else if (withField.trace === withoutField.trace) problems.push(`${path} is ignored`);
  }
  expect(problems).toEqual([]);
}, 120_000);

test("each unsupported field stops the pod with a reason", async () => {
  const problems: string[] = [];
  for (const entry of fieldTable) {
    if (entry.kind !== "unsupported") continue;
    const { started, warnings } = await run(entry.path, entry.base, { [entry.path]: entry.value });
    if (started || !entry.reason.test(warnings)) problems.push(`${entry.path}: started ${started}: ${warnings}`);
  }
  expect(problems).toEqual([]);
}, 120_000);

test("each field handled by another component is mentioned in that component's source", () => {
  const unmentionedPaths = fieldTable.flatMap((entry) => {
    if (entry.kind !== "elsewhere") return [];
    const text = entry.sources.map(sourceText).join("\n");
    const paths = entry.skipLeaves ? [entry.path] : leaves.filter((leaf) => isWithin(leaf, entry.path));
    return paths.filter((path) => !new RegExp(`\\b${path.split(".").at(-1)}\\b`).test(text));
  });
  expect(unmentionedPaths).toEqual([]);
});

test.each([
  [
    "more huge pages than the node has",
    { "containers.resources.requests": { "hugepages-2Mi": "2Mi" } },
    /OutOfhugepages-2Mi/,
  ],
  [
    "a HugePages emptyDir but no huge pages",
    {
      volumes: [{ name: "v", emptyDir: { medium: "HugePages" } }],
      "containers.volumeMounts": [{ name: "v", mountPath: "/v" }],
    },
    /no resource request for huge pages/,
  ],
  ["a RuntimeClass that does not exist", { runtimeClassName: "gone" }, /RuntimeClass "gone" not found/],
] satisfies [string, FieldValues, RegExp][])("a pod that requests %s does not start", async (_, settings, reason) => {
  expect(await run("", settings)).toMatchObject({ started: false, warnings: expect.stringMatching(reason) });
});
