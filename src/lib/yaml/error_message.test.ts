import { expect, test } from "bun:test";
import { yamlErrorMessage } from "./error_message.ts";

test("the source excerpt and the colon before it are removed", () => {
  expect(yamlErrorMessage("Bad indentation at line 2, column 1:\n\na: b\n^\n")).toBe(
    "Bad indentation at line 2, column 1",
  );
});
