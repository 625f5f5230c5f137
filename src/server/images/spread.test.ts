import { expect, test } from "bun:test";
import { copyImage } from "../../apps/builds/operations.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { imageCopyProblemAnnotation } from "../../wherry_api/deploy/exact_images.ts";
import { spreadImages } from "./spread.ts";

test("an earlier attempt's problem is cleared by the first good copy, not by the last", async () => {
  const images = ["a", "b"].map((digit) => `wherry.invalid/shop/web:${digit.repeat(32)}`);
  const status = { conditions: [{ type: "Ready", status: "True" }] };
  const objects = new Map<unknown, object[]>();
  objects.set(nodeKind, [
    { metadata: { name: "n1" }, status },
    { metadata: { name: "n2", annotations: { [imageCopyProblemAnnotation]: "connection refused" } }, status },
  ]);
  const containers = images.map((image) => ({ name: "web", image }));
  objects.set(podKind, [{ metadata: { name: "web", namespace: "shop" }, spec: { containers }, status: {} }]);
  const steps: unknown[] = [];
  const client = {
    listAll: async (kind: unknown) => ({ items: objects.get(kind) ?? [] }),
    patch: async (...args: { metadata: { annotations: object } }[]) => steps.push(args[3]?.metadata.annotations),
  };
  const call = async (node: string, operation: unknown) => {
    if (operation === copyImage) return steps.push("copy");
    return node === "n1" ? images.map((name) => ({ name, layers: [] })) : [];
  };
  const options = { client, nodeRpc: { call }, serverNames: () => ["n1", "n2"] };
  expect(await spreadImages(options as never, new AbortController().signal)).toBe(true);
  expect(steps).toEqual(["copy", { [imageCopyProblemAnnotation]: null }, "copy"]);
});
