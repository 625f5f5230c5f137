import { expect, test } from "bun:test";
import { z } from "zod";
import { buildFlagShapes, buildSettingsOf } from "./build_flags.ts";

const read = (values: Readonly<Record<string, unknown>>) => buildSettingsOf(z.object(buildFlagShapes).parse(values));

test("parses the memory, time and cache limits for image builds", () => {
  expect(read({})).toEqual({ memoryBytes: undefined, timeoutMs: 1_800_000, cacheBytes: 5 * 1024 ** 3 });
  expect(read({ "build-memory": "2Gi", "build-timeout": "1h", "build-cache-size": 0 })).toEqual({
    memoryBytes: 2 * 1024 ** 3,
    timeoutMs: 3_600_000,
    cacheBytes: 0,
  });
});

test.each([
  ["build-memory", "512", "at least 128Mi"],
  ["build-timeout", "0s", "from 1s to 24h"],
  ["build-cache-size", "-1Gi", "must be a quantity"],
])("rejects --%s %s", (flag, value, message) => {
  expect(() => read({ [flag]: value })).toThrow(message);
});
