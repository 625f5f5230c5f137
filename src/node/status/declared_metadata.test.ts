import { expect, test } from "bun:test";
import type { Node } from "../../kinds/core/node.ts";
import { controlPlaneLabel } from "../../kinds/core/node_labels.ts";
import { changesOnlyDeclaredTaints, type DeclaredTaint } from "../../wherry_api/node/declared_taints.ts";
import { declaredMetadata } from "./declared_metadata.ts";

const flagTaint: DeclaredTaint = { key: "dedicated", value: "db", effect: "NoSchedule" };
const adminTaint: DeclaredTaint = { key: "quarantine", effect: "NoSchedule" };
const noFlags = { labels: {}, taints: [] };
const nodeWithAdminMetadata: Node = { metadata: { labels: { rack: "1" } }, spec: { taints: [adminTaint] } };

/**
 * Applies the labels and taints from --node-label and --node-taint, and returns the resulting Node. Such labels and
 * taints are called "declared". The last argument is true for a server (control-plane node), and false for an agent
 * (worker node).
 */
function applyDeclared(...args: Parameters<typeof declaredMetadata>): Node {
  const { labels, annotations, taints } = declaredMetadata(...args);
  return { metadata: { labels, annotations }, spec: { taints } };
}

test("only a server gets the control-plane label, and an existing value is kept", () => {
  expect(declaredMetadata({}, noFlags, true).labels).toEqual({ [controlPlaneLabel]: "" });
  expect(declaredMetadata({}, noFlags, false).patch).toBeUndefined();
  expect(
    declaredMetadata({ metadata: { labels: { [controlPlaneLabel]: "true" } } }, noFlags, true).patch,
  ).toBeUndefined();
});

test("labels and taints follow the flags, without affecting those that an administrator set", () => {
  const flags = { labels: { disk: "ssd" }, taints: [flagTaint] };
  const node = applyDeclared(nodeWithAdminMetadata, flags, false);
  expect([node.metadata?.labels, node.spec?.taints]).toEqual([{ rack: "1", disk: "ssd" }, [adminTaint, flagTaint]]);
  expect(declaredMetadata(node, flags, false).patch).toBeUndefined();
  expect(declaredMetadata(node, noFlags, false).patch).toMatchObject({
    metadata: { labels: { disk: null } },
    spec: { taints: [adminTaint] },
  });
  const changed = applyDeclared(node, { labels: {}, taints: [{ ...flagTaint, value: "web" }] }, false);
  expect(changed.spec?.taints).toEqual([adminTaint, { ...flagTaint, value: "web" }]);
  expect(changesOnlyDeclaredTaints(node, nodeWithAdminMetadata)).toBe(true);
  expect(changesOnlyDeclaredTaints(changed, node)).toBe(true);
});

test("reports the labels and taints that are removed because their flags were dropped", () => {
  const flags = { labels: { disk: "ssd" }, taints: [flagTaint] };
  const node = applyDeclared(nodeWithAdminMetadata, flags, false);
  expect(declaredMetadata(node, flags, false).removed).toEqual({ labels: [], taints: [] });
  expect(declaredMetadata(node, noFlags, false).removed).toEqual({
    labels: ["disk"],
    taints: ["dedicated=db:NoSchedule"],
  });
});

test("--node-taint changes nothing if an administrator has already set a taint with the same key and effect", () => {
  expect(declaredMetadata(nodeWithAdminMetadata, { labels: {}, taints: [adminTaint] }, false).patch).toBeUndefined();
  const other = declaredMetadata(
    nodeWithAdminMetadata,
    { labels: {}, taints: [{ ...adminTaint, value: "no" }] },
    false,
  );
  expect([other.patch, other.conflictingTaints]).toEqual([undefined, ["quarantine=no:NoSchedule"]]);
});

test("an agent can neither remove an administrator's taint nor claim that it came from --node-taint", () => {
  const annotations = { "wherry.io/node-taints": "quarantine:NoSchedule" };
  expect(changesOnlyDeclaredTaints({}, nodeWithAdminMetadata)).toBe(false);
  expect(
    changesOnlyDeclaredTaints({ ...nodeWithAdminMetadata, metadata: { annotations } }, nodeWithAdminMetadata),
  ).toBe(false);
  expect(changesOnlyDeclaredTaints({ metadata: { annotations } }, nodeWithAdminMetadata)).toBe(false);
  expect(changesOnlyDeclaredTaints(nodeWithAdminMetadata, {})).toBe(false);
});
