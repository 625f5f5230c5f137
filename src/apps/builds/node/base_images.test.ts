import { expect, test } from "bun:test";
import { BuildSpec } from "../protocol.ts";
import { possibleImageReferences } from "./base_images.ts";

test("the base image is found after a byte order mark", () => {
  const spec = BuildSpec.parse({ name: "web", dockerfile: "\uFEFFFROM base:1\r\nEXPOSE 80\r\n" });
  expect(possibleImageReferences(spec)).toEqual(["base:1"]);
});
