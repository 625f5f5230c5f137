import { expect, test } from "bun:test";
import { findPathUse, type PathUseOptions } from "./path_use.ts";

/**
 * Runs `findPathUse` on a node with one running container, whose pod has the UID `podUid`. The API contains only one
 * pod: the mirror pod of a static pod whose UID is "static".
 */
function findUseWithContainerOf(podUid: string) {
  const mirror = { metadata: { uid: "mirror", annotations: { "kubernetes.io/config.mirror": "static" } } };
  const options = {
    nodeName: "n1",
    client: { listAll: async () => ({ items: [{ ...mirror, spec: { containers: [] }, status: {} }] }) },
    runtime: {
      list: async () => ({ containers: [{ state: "running", pod: { uid: podUid, namespace: "a", name: "b" } }] }),
    },
    files: { resolve: async (path: string) => path },
  };
  return findPathUse(options as unknown as PathUseOptions, "/srv/db");
}

test("reports a running container as orphaned if its pod was deleted, but not if its pod is static", async () => {
  expect(await findUseWithContainerOf("static")).toEqual({ podUids: [], running: undefined, orphaned: undefined });
  expect(await findUseWithContainerOf("deleted")).toEqual({ podUids: [], running: "a/b", orphaned: "a/b" });
});
