/**
 * Checks that parsing one client's 3 MB request does not block other clients. Each input fits in a request body or URL,
 * but is designed to make a naive parser take quadratic time or worse. Add a case for every new parser of untrusted
 * input.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { parseDouble } from "../../../cel/numbers.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { jsonPatch } from "../../../kinds/machinery/patch/json_patch.ts";
import { strategicMerge } from "../../../kinds/machinery/patch/strategic_merge.ts";
import { parseQuantity } from "../../../kinds/machinery/quantity.ts";
import { parseFieldSelector } from "../../../kinds/meta/field_selector.ts";
import { labelMatcher, parseLabelSelector } from "../../../kinds/meta/label_selector.ts";
import { parseGoDurationMs } from "../../../kinds/meta/timestamp.ts";
import { decodeFrame } from "../../../store/replication/peer_message.ts";
import { RoleIndex } from "../../rbac/role_index.ts";
import { ruleAllows } from "../../rbac/rules.ts";
import { admin, rejectionOf, TestCluster } from "../../registry/cluster.test_support.ts";
import { decodeObject } from "./body.ts";
import { scanJson } from "./json_scan.ts";
import { parseYaml } from "./yaml_body.ts";

// The timeout is generous, to allow for a busy host. The assertions are unaffected, because they measure CPU time.
setDefaultTimeout(60_000);

const arrayOf = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));
const merge = (metadata: object, patch: object) =>
  strategicMerge(configMapKind.schema, { metadata }, { metadata: patch });
const labelSets = arrayOf(5000, () => ({ a: "x" }));

const inputs: Readonly<Record<string, () => unknown>> = {
  "a quantity of many digits": () => parseQuantity(`0.${"0".repeat(50_000)}x`),
  "a duration that causes regex backtracking": () => parseGoDurationMs(`${"11h".repeat(5000)}!`),
  "a number of many digits": () => parseDouble(`${"9".repeat(200_000)}!`),
  "an RBAC nonResourceURL with many wildcards": () =>
    ruleAllows(
      { verbs: ["get"], nonResourceURLs: [`/${"*".repeat(200_000)}x*`] },
      { identity: admin, verb: "get", path: "/a" },
    ),
  "a binding that names one user many times": () => {
    const index = new RoleIndex();
    const subjects = arrayOf(30_000, () => ({ kind: "User", name: "ann", apiGroup: "rbac.authorization.k8s.io" }));
    const roleRef = { kind: "ClusterRole", name: "view", apiGroup: "rbac.authorization.k8s.io" };
    for (const name of ["a", "a"]) index.setBinding({ metadata: { name }, roleRef, subjects });
  },
  "JSON with duplicate keys nested under a very long key": () =>
    scanJson(`{"${"k".repeat(1_000_000)}":{${arrayOf(50_000, () => '"a":1').join()}}}`),
  "YAML with duplicate keys nested under a very long key": () =>
    parseYaml(`${"k".repeat(100_000)}:\n${" a: 1\n".repeat(10_000)}`),
  "YAML with an anchor and an alias in each line": () =>
    parseYaml(arrayOf(20_000, (at) => `a${at}: &a${at} x\nb${at}: *a${at}`).join("\n")),
  "YAML with deeply nested complex keys": () => parseYaml(`${"? ".repeat(900)}${"[a, b]"}`),
  "YAML of many short items": () => parseYaml("- 1\n".repeat(750_000)),
  "a strategic merge patch of a long list of strings": () =>
    merge({}, { finalizers: arrayOf(50_000, (at) => `a/${at}`) }),
  "a strategic merge patch of a long list of objects": () =>
    merge(
      { ownerReferences: arrayOf(20_000, (at) => ({ uid: `${at}` })) },
      {
        ownerReferences: arrayOf(20_000, (at) => ({ uid: `${20_000 - at}`, ...(at % 2 ? { $patch: "delete" } : {}) })),
      },
    ),
  "a strategic merge patch that removes many strings from a list": () =>
    merge(
      { finalizers: arrayOf(50_000, String) },
      { "$deleteFromPrimitiveList/finalizers": arrayOf(50_000, String).reverse() },
    ),
  "a JSON patch that moves items within a long list": () =>
    jsonPatch(
      { a: arrayOf(1_000_000, () => 1) },
      arrayOf(10_000, () => ({ op: "move", from: "/a/999999", path: "/a/500000" })),
    ),
  "a label selector of many terms, for many objects": () => {
    const matches = labelMatcher(parseLabelSelector(arrayOf(20_000, (at) => `!a${at}`).join()));
    return labelSets.filter(matches);
  },
  "a label selector of many values, for many objects": () => {
    const matches = labelMatcher(parseLabelSelector(`a in (${arrayOf(50_000, String).join()})`));
    return labelSets.filter(matches);
  },
  "a field selector of many terms": () => parseFieldSelector(arrayOf(100_000, (at) => `metadata.name!=a${at}`).join()),
};

test.each(Object.keys(inputs))("parses or rejects quickly: %s", (caseName) => {
  const start = process.cpuUsage();
  try {
    inputs[caseName]?.();
  } catch (error) {
    expect(error).toBeInstanceOf(Error);
    expect(error).not.toBeInstanceOf(RangeError);
  }
  expect(process.cpuUsage(start).user / 1000).toBeLessThan(3000);
});

test("a Raft peer message that declares 100 million elements is rejected quickly", () => {
  const start = process.cpuUsage();
  expect(() => decodeFrame(Uint8Array.of(1, 8, 1, 0x80, 0xc2, 0xd7, 0x2f))).toThrow("unexpected end of data");
  expect(process.cpuUsage(start).user / 1000).toBeLessThan(3000);
});

test("3 MB of YAML is accepted, like 3 MB of JSON", () => {
  const context = { kinds: new TestCluster().kinds, expectedKind: "ConfigMap", findDuplicates: true };
  const lines = arrayOf(140_000, (at) => `  key-${at}: value-${at}`).join("\n");
  const body = new TextEncoder().encode(`apiVersion: v1\nkind: ConfigMap\ndata:\n${lines}\n`);
  expect(body.length).toBeGreaterThan(3_000_000);
  const start = process.cpuUsage();
  const { value } = decodeObject(body, { ...context, contentType: "application/yaml" });
  expect(value).toMatchObject({ kind: "ConfigMap", data: { "key-139999": "value-139999" } });
  expect(process.cpuUsage(start).user / 1000).toBeLessThan(2000);
});

test("the response to a body with very many invalid items is limited to 1,000 short errors", async () => {
  const cluster = await TestCluster.started();
  const owner = { apiVersion: "v1", kind: "Pod", name: "a", uid: "u", controller: true };
  for (const metadata of [
    { name: "a", finalizers: arrayOf(500_000, () => "") },
    { name: "a", ownerReferences: arrayOf(20_000, () => owner) },
  ]) {
    const { details, message } = await rejectionOf(cluster.create("configmaps", { metadata }));
    expect(details?.causes).toHaveLength(1000);
    expect(message.length).toBeLessThan(10_000_000);
  }
});

test("a body with many empty objects is rejected before defaulting", () => {
  const context = { kinds: new TestCluster().kinds, contentType: null, expectedKind: "Pod", findDuplicates: true };
  const decode = (text: string, contentType: string) => () =>
    decodeObject(new TextEncoder().encode(text), { ...context, contentType });
  const items = `${"{},".repeat(200_000)}{}`;
  expect(decode(`{"spec":{"containers":[${items}]}}`, "application/json")).toThrow(
    "more than 100000 objects and lists",
  );
  // Wraps bytes in protobuf field 2. All three nesting levels happen to use that field number: Unknown.raw, Pod.spec
  // and PodSpec.containers.
  const wrapInField2 = (bytes: Uint8Array): Uint8Array => {
    const size: number[] = [];
    for (let left = bytes.length; left > 0 || size.length === 0; left = Math.floor(left / 128))
      size.push((left % 128) + (left >= 128 ? 128 : 0));
    return Uint8Array.from([0x12, ...size, ...bytes]);
  };
  const typeMeta = new TextEncoder().encode("\n\r\n\x02v1\x12\x03Pod");
  const spec = new Uint8Array(400_000).map((_, at) => (at % 2 === 0 ? 0x12 : 0));
  typeMeta[1] = typeMeta.length - 2;
  const body = Uint8Array.from([0x6b, 0x38, 0x73, 0, ...typeMeta, ...wrapInField2(wrapInField2(spec))]);
  expect(() => decodeObject(body, { ...context, contentType: "application/vnd.kubernetes.protobuf" })).toThrow(
    "more than 100000 objects and lists",
  );
});
