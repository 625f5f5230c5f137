import { expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const ref = (name: string) => ({ allOf: [{ $ref: `#/components/schemas/io.k8s.api.core.v1.${name}` }] });
const respond: Responder = ({ path }) =>
  path === "/openapi/v3/api/v1"
    ? {
        components: {
          schemas: {
            "io.k8s.api.core.v1.Pod": {
              type: "object",
              description: "Pod is a collection of containers.",
              properties: { spec: { ...ref("PodSpec"), description: "The desired state." }, kind: { type: "string" } },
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

const explain = async (...args: string[]) => (await wherry(["explain", ...args], { respond })).out;

test("explain lists a type's fields, and prints the descriptions of both a field and its type", async () => {
  expect(await explain("po")).toBe(`KIND:       Pod
VERSION:    v1

DESCRIPTION:
    Pod is a collection of containers.
    
FIELDS:
  kind\t<string>
    <no description>

  spec\t<PodSpec>
    The desired state.


`);
  expect(await explain("pod.spec")).toBe(`KIND:       Pod
VERSION:    v1

FIELD: spec <PodSpec>


DESCRIPTION:
    The desired state.
    PodSpec is a description of a pod.
    
FIELDS:
  containers\t<[]Container> -required-
    word word word word word word word word word word word word word word word
    word word word word word end

  labels\t<map[string]string>
    <no description>


`);
});

test("explain --recursive lists nested fields, and does not expand a recursive type again", async () => {
  expect(await explain("pod.spec.containers", "--recursive")).toEndWith(
    "FIELDS:\n  inner\t<Container>\n  policy\t<string>\n  enum: Always\n  since\t<string>\n\n",
  );
});

test("explain reports an unknown field or API version, and a missing argument", async () => {
  expect(await wherry(["explain", "pod.sail"], { respond })).toMatchObject({
    code: 1,
    err: 'error: field "sail" does not exist\n',
  });
  expect((await wherry(["explain"])).code).toBe(2);
  expect((await wherry(["explain", "pod", "--api-version=v7"], { respond })).err).toContain("v7, Kind=Pod");
});
