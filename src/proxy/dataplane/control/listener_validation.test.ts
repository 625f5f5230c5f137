import { expect, test } from "bun:test";
import { checkListener } from "./listener_validation.ts";

test.each([
  [{ type: "nodePort", port: 80 }, undefined, "outside"],
  [{ type: "nodePort", port: 80 }, "host", "host"],
  [{ type: "clusterIP", address: "10.43.0.1", port: 80 }, undefined, undefined],
])("a stored listener at %j with the exposure %s is read with %s", (frontend, exposure, expected) => {
  const stored = { key: "a", protocol: "TCP", frontend, exposure, endpoints: [] };
  expect<unknown>(checkListener(stored, "listener").exposure).toBe(expected);
});
