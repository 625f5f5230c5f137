import { expect, test } from "bun:test";
import { validateWithErrorLimit } from "../meta/status_error.ts";
import { checkRequestName } from "./device_validation.ts";

test("valid request names do not count towards the limit on validation errors", () => {
  const names = Array<string>(2048).fill("gpu");
  expect(
    validateWithErrorLimit(() => names.flatMap((name) => checkRequestName(name, new Set(["gpu"]), "requests"))),
  ).toEqual([]);
});
