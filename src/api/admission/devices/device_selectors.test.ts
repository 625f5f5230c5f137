import { expect, test } from "bun:test";
import { selectorProblems } from "./device_selector_check.ts";
import { findDeviceSelectors } from "./device_selectors.ts";

const selectors = (...expressions: string[]) => expressions.map((expression) => ({ cel: { expression } }));
const errorsOf = (object: unknown) =>
  selectorProblems(findDeviceSelectors(object)).map(({ field, message }) => `${field}: ${message.split("\n")[0]}`);

test("compiles the device selectors in all fields of a ResourceClaim", () => {
  const validExpressions = [
    `device.driver == "gpu.example.com" && device.attributes["gpu.example.com"].model == "a100"`,
    `device.capacity["gpu.example.com"].memory.isGreaterThan(quantity("10Gi"))`,
    `cel.bind(gpu, device.attributes["gpu.example.com"], gpu.fast && gpu.version.isGreaterThan(semver("1.0.0")))`,
  ];
  const requests = [
    { name: "a", exactly: { deviceClassName: "gpu", selectors: selectors(...validExpressions, "device.model == 1") } },
    { name: "b", firstAvailable: [{ selectors: selectors("device.driver") }] },
  ];
  const config = [{ opaque: { parameters: { cel: { expression: "not ours" } } } }];
  expect(errorsOf({ spec: { devices: { requests, config } } })).toEqual([
    `spec.devices.requests[0].exactly.selectors[3].cel.expression: Invalid value: "device.model == 1": compilation failed: ERROR: <input>:1:7: undefined field 'model'`,
    `spec.devices.requests[1].firstAvailable[0].selectors[0].cel.expression: Invalid value: "device.driver": must evaluate to bool or the unknown type, not string`,
  ]);
});

test("a selector that exceeds the cost limit is rejected", () => {
  const loopPrefix = "device.attributes.all(a, ";
  const nestedLoops = `${loopPrefix.repeat(5)}true${")".repeat(5)}`;
  expect(errorsOf({ spec: { selectors: selectors(nestedLoops) } })).toEqual([
    "spec.selectors[0].cel.expression: Forbidden: too complex, exceeds cost limit",
  ]);
});
