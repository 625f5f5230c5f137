import { describe, expect, test } from "bun:test";
import type { FileTexts } from "../../../env/diff_tool.ts";
import { type CliTestOptions, type Responder, wherry } from "../../cluster.test_support.ts";

const manifest = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "sails" }, data: { colour: "red" } };
const stored = {
  ...manifest,
  metadata: { ...manifest.metadata, namespace: "default", resourceVersion: "7", uid: "u" },
};
const files = { "/home/me/sails.json": JSON.stringify(manifest) };
const path = "/api/v1/namespaces/default/configmaps/sails";

describe("replace", () => {
  test("uses the live object's resourceVersion if the manifest has none", async () => {
    const respond: Responder = ({ method, body }) => (method === "PUT" ? body : stored);
    const { out, requests } = await wherry(["replace", "-f", "sails.json"], { respond, files });
    expect(out).toBe("configmap/sails replaced\n");
    expect(requests.map((request) => request.method)).toEqual(["GET", "PUT"]);
    expect(requests[1]?.path).toBe(`${path}?fieldManager=kubectl-replace&fieldValidation=Strict`);
    expect(requests[1]?.body).toMatchObject({ data: { colour: "red" }, metadata: { resourceVersion: "7" } });
    const versioned = { ...manifest, metadata: { ...manifest.metadata, resourceVersion: "5" } };
    const withVersion = await wherry(["replace", "-f", "-"], { respond, input: JSON.stringify(versioned) });
    expect(withVersion.requests.map(({ method }) => method)).toEqual(["PUT"]);
    expect(withVersion.requests[0]?.body).toMatchObject({ metadata: { resourceVersion: "5" } });
  });

  test("updates the last-applied annotation if it exists or --save-config is given", async () => {
    const respond: Responder = ({ method, body }) => (method === "PUT" ? body : stored);
    const annotation = "kubectl.kubernetes.io/last-applied-configuration";
    const annotated = { ...manifest, metadata: { ...manifest.metadata, annotations: { [annotation]: "{}" } } };
    const put = async (object: object, ...flags: string[]) =>
      JSON.stringify(
        (await wherry(["replace", "-f", "-", ...flags], { respond, input: JSON.stringify(object) })).requests[1]?.body,
      );
    expect(await put(manifest)).not.toContain(annotation);
    expect(await put(manifest, "--save-config")).toContain('\\"colour\\":\\"red\\"');
    expect(await put(annotated)).toContain('\\"colour\\":\\"red\\"');
  });

  test("--force deletes the old object, if any, before creating the new one", async () => {
    let existing: object | undefined = stored;
    const respond: Responder = ({ method, body }) => {
      if (method === "GET" || method === "POST") return method === "GET" ? existing : body;
      const before = existing;
      existing = undefined;
      return before;
    };
    const first = await wherry(["replace", "--force", "-f", "sails.json"], { respond, files });
    expect(first.out).toBe('configmap "sails" deleted from default namespace\nconfigmap/sails replaced\n');
    expect(first.requests.map(({ method }) => method)).toEqual(["DELETE", "GET", "POST"]);
    const second = await wherry(["replace", "--force", "-f", "sails.json"], { respond, files });
    expect(second).toMatchObject({ code: 0, out: "configmap/sails replaced\n" });
  });
});

describe("diff", () => {
  const diffToolCalls: { command: string; live: FileTexts; merged: FileTexts }[] = [];
  const run = (options: CliTestOptions, diffExitCode = 1, ...flags: string[]) =>
    wherry(["diff", "-f", "-", ...flags], {
      ...options,
      diffTool: {
        compare: async (command, live, merged) => {
          diffToolCalls.push({ command, live, merged });
          return diffExitCode;
        },
      },
    });
  const blue = JSON.stringify({ ...manifest, data: { colour: "blue" } });
  const file = "v1.ConfigMap.default.sails";

  test("compares the live object with the result of a server dry run", async () => {
    const respond: Responder = ({ method }) => (method === "GET" ? stored : { ...stored, data: { colour: "blue" } });
    const { code, requests } = await run({ respond, input: blue });
    expect(code).toBe(1);
    expect(requests.map(({ method }) => method)).toEqual(["GET", "PATCH"]);
    expect(requests[1]?.path).toContain("dryRun=All");
    const { command, live, merged } = diffToolCalls.at(-1) ?? {};
    expect(command).toBe("diff -u -N");
    expect(live?.get(file)).toContain("colour: red");
    expect(merged?.get(file)).toContain("colour: blue");
    expect((await run({ respond, input: JSON.stringify(manifest) }, 0)).code).toBe(0);
  });

  test("a new object has a file only on the merged side", async () => {
    await run({ respond: ({ method, body }) => (method === "POST" ? body : undefined), input: blue });
    expect([...(diffToolCalls.at(-1)?.live.keys() ?? [])]).toEqual([]);
    expect([...(diffToolCalls.at(-1)?.merged.keys() ?? [])]).toEqual([file]);
  });

  test("shows which Secret values differ, without showing the values", async () => {
    const secret = (data: object) => ({ apiVersion: "v1", kind: "Secret", metadata: { name: "key" }, data });
    const before = secret({ a: "b25l", b: "dHdv" });
    const after = secret({ a: "c2l4", b: "dHdv", c: "dGVu" });
    await run({ respond: ({ method }) => (method === "GET" ? before : after), input: JSON.stringify(after) });
    const { live, merged } = diffToolCalls.at(-1) ?? {};
    expect(live?.get("v1.Secret.default.key")).toMatch(/a: .\*\*\* \(before\).\n {2}b: .\*\*\*.\nkind/);
    expect(merged?.get("v1.Secret.default.key")).toMatch(
      /a: .\*\*\* \(after\).\n {2}b: .\*\*\*.\n {2}c: .\*\*\*.\nkind/,
    );
  });

  test("an error exits with 2, to distinguish it from a difference", async () => {
    expect(await run({ input: "apiVersion: v1" })).toMatchObject({
      code: 2,
      err: expect.stringContaining("kind not set"),
    });
  });
});
