import { expect, test } from "bun:test";
import { rootDescriptor } from "../kinds/custom/descriptor.ts";
import { Environment } from "./environment.ts";
import { messageType } from "./message_type.ts";

test("derives a custom resource's CEL type from its schema, and uses dyn where unknown fields are preserved", () => {
  const anything = { type: "object", "x-kubernetes-preserve-unknown-fields": true } as const;
  const schema = { type: "object", properties: { spec: anything, size: { type: "integer" } } } as const;
  const object = messageType(rootDescriptor("Boat", schema));
  const environment = new Environment({ variables: new Map([["object", object]]) });
  expect(environment.compile("object.spec.a.b == 1 && object.size > 1")).toHaveProperty("program");
  expect(environment.compile("object.size == 'a'")).toHaveProperty("problems");
});
