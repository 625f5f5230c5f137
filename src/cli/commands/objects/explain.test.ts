import { expect, test } from "bun:test";
import { type Answer, wherry } from "../../cluster.test_support.ts";

const ref = (name: string) => ({ allOf: [{ $ref: `#/components/schemas/io.k8s.api.core.v1.${name}` }] });
const answer: Answer = ({ path }) =>
  path === "/openapi/v3/api/v1"
    ? {
        components: {
          schemas: {
            "io.k8s.api.core.v1.Pod": {
              type: "object",
              description: "Pod is a collection of containers.",
              properties: { spec: { ...ref("PodSpec"), description: "What it shall be." }, kind: { type: "string" } },
              "x-kubernetes-group-version-kind": [{ group: "", version: "v1", kind: "Pod" }],
            },
            "io.k8s.api.core.v1.PodSpec": {
              type: "object",
              description: "PodSpec is a description of a pod.",
              required: ["containers"],
              properties: {
                containers: { type: "array", items: ref("Container"), description: `${"word ".repeat(20)}end` },
                labels: { type: "object", additionalProperties: { type: "string" } },
              },
            },
            "io.k8s.api.core.v1.Container": {
              type: "object",
              properties: { inner: ref("Container"), since: ref("Time"), policy: { type: "string", enum: ["Always"] } },
            },
            "io.k8s.api.core.v1.Time": { type: "string", format: "date-time" },
          },
        },
      }
    : undefined;

const explain = async (...words: string[]) => (await wherry(["explain", ...words], { answer })).out;

test("explain shows a type's fields, and a field's meaning with that of its type", async () => {
  expect(await explain("po")).toBe(`KIND:       Pod
VERSION:    v1

DESCRIPTION:
    Pod is a collection of containers.
    
FIELDS:
  kind\t<string>
    <no description>

  spec\t<PodSpec>
    What it shall be.


`);
  expect(await explain("pod.spec")).toBe(`KIND:       Pod
VERSION:    v1

FIELD: spec <PodSpec>


DESCRIPTION:
    What it shall be.
    PodSpec is a description of a pod.
    
FIELDS:
  containers\t<[]Container> -required-
    word word word word word word word word word word word word word word word
    word word word word word end

  labels\t<map[string]string>
    <no description>


`);
});

test("explain --recursive names all that is below, a type within itself only once", async () => {
  expect(await explain("pod.spec.containers", "--recursive")).toEndWith(
    "FIELDS:\n  inner\t<Container>\n  policy\t<string>\n  enum: Always\n  since\t<string>\n\n",
  );
});

test("explain tells what it does not find", async () => {
  expect(await wherry(["explain", "pod.sail"], { answer })).toMatchObject({
    code: 1,
    err: 'error: field "sail" does not exist\n',
  });
  expect((await wherry(["explain"])).code).toBe(2);
  expect((await wherry(["explain", "pod", "--api-version=v7"], { answer })).err).toContain("v7, Kind=Pod");
});
