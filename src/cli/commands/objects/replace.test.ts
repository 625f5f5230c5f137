import { describe, expect, test } from "bun:test";
import type { FileTexts } from "../../../env/diff_tool.ts";
import { type Answer, type Situation, wherry } from "../../cluster.test_support.ts";

const given = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "sails" }, data: { colour: "red" } };
const stored = { ...given, metadata: { ...given.metadata, namespace: "default", resourceVersion: "7", uid: "u" } };
const files = { "/home/me/sails.json": JSON.stringify(given) };
const path = "/api/v1/namespaces/default/configmaps/sails";

describe("replace", () => {
  test("puts the object in place of the version that is there, or of the one that it names", async () => {
    const answer: Answer = ({ method, body }) => (method === "PUT" ? body : stored);
    const { out, requests } = await wherry(["replace", "-f", "sails.json"], { answer, files });
    expect(out).toBe("configmap/sails replaced\n");
    expect(requests.map((request) => request.method)).toEqual(["GET", "PUT"]);
    expect(requests[1]?.path).toBe(`${path}?fieldManager=kubectl-replace&fieldValidation=Strict`);
    expect(requests[1]?.body).toMatchObject({ data: { colour: "red" }, metadata: { resourceVersion: "7" } });
    const versioned = { ...given, metadata: { ...given.metadata, resourceVersion: "5" } };
    const named = await wherry(["replace", "-f", "-"], { answer, input: JSON.stringify(versioned) });
    expect(named.requests.map(({ method }) => method)).toEqual(["PUT"]);
    expect(named.requests[0]?.body).toMatchObject({ metadata: { resourceVersion: "5" } });
  });

  test("what apply remembers follows, where it was remembered or shall be", async () => {
    const answer: Answer = ({ method, body }) => (method === "PUT" ? body : stored);
    const annotation = "kubectl.kubernetes.io/last-applied-configuration";
    const annotated = { ...given, metadata: { ...given.metadata, annotations: { [annotation]: "{}" } } };
    const put = async (object: object, ...flags: string[]) =>
      JSON.stringify(
        (await wherry(["replace", "-f", "-", ...flags], { answer, input: JSON.stringify(object) })).requests[1]?.body,
      );
    expect(await put(given)).not.toContain(annotation);
    expect(await put(given, "--save-config")).toContain('\\"colour\\":\\"red\\"');
    expect(await put(annotated)).toContain('\\"colour\\":\\"red\\"');
  });

  test("--force waits until the old object is gone, and needs none", async () => {
    let present: object | undefined = stored;
    const answer: Answer = ({ method, body }) => {
      if (method === "GET" || method === "POST") return method === "GET" ? present : body;
      const before = present;
      present = undefined;
      return before;
    };
    const first = await wherry(["replace", "--force", "-f", "sails.json"], { answer, files });
    expect(first.out).toBe('configmap "sails" deleted from default namespace\nconfigmap/sails replaced\n');
    expect(first.requests.map(({ method }) => method)).toEqual(["DELETE", "GET", "POST"]);
    const second = await wherry(["replace", "--force", "-f", "sails.json"], { answer, files });
    expect(second).toMatchObject({ code: 0, out: "configmap/sails replaced\n" });
  });
});

describe("diff", () => {
  const compared: { command: string; live: FileTexts; merged: FileTexts }[] = [];
  const run = (situation: Situation, code = 1, ...flags: string[]) =>
    wherry(["diff", "-f", "-", ...flags], {
      ...situation,
      comparer: {
        compare: async (command, live, merged) => {
          compared.push({ command, live, merged });
          return code;
        },
      },
    });
  const blue = JSON.stringify({ ...given, data: { colour: "blue" } });
  const file = "v1.ConfigMap.default.sails";

  test("compares what is there with what the server would make of the file, and changes nothing", async () => {
    const answer: Answer = ({ method }) => (method === "GET" ? stored : { ...stored, data: { colour: "blue" } });
    const { code, requests } = await run({ answer, input: blue });
    expect(code).toBe(1);
    expect(requests.map(({ method }) => method)).toEqual(["GET", "PATCH"]);
    expect(requests[1]?.path).toContain("dryRun=All");
    const { command, live, merged } = compared.at(-1) ?? {};
    expect(command).toBe("diff -u -N");
    expect(live?.get(file)).toContain("colour: red");
    expect(merged?.get(file)).toContain("colour: blue");
    expect((await run({ answer, input: JSON.stringify(given) }, 0)).code).toBe(0);
  });

  test("of an object that is not there only the new side has a file", async () => {
    await run({ answer: ({ method, body }) => (method === "POST" ? body : undefined), input: blue });
    expect([...(compared.at(-1)?.live.keys() ?? [])]).toEqual([]);
    expect([...(compared.at(-1)?.merged.keys() ?? [])]).toEqual([file]);
  });

  test("a Secret's values are not shown, only whether they differ", async () => {
    const secret = (data: object) => ({ apiVersion: "v1", kind: "Secret", metadata: { name: "key" }, data });
    const [before, after] = [secret({ a: "b25l", b: "dHdv" }), secret({ a: "c2l4", b: "dHdv", c: "dGVu" })];
    await run({ answer: ({ method }) => (method === "GET" ? before : after), input: JSON.stringify(after) });
    const { live, merged } = compared.at(-1) ?? {};
    expect(live?.get("v1.Secret.default.key")).toMatch(/a: .\*\*\* \(before\).\n {2}b: .\*\*\*.\nkind/);
    expect(merged?.get("v1.Secret.default.key")).toMatch(
      /a: .\*\*\* \(after\).\n {2}b: .\*\*\*.\n {2}c: .\*\*\*.\nkind/,
    );
  });

  test("a failure is no difference: its code is 2", async () => {
    expect(await run({ input: "apiVersion: v1" })).toMatchObject({
      code: 2,
      err: expect.stringContaining("kind not set"),
    });
  });
});
