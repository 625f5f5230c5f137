import { expect, test } from "bun:test";
import { findPathUse, type PathUseOptions } from "./path_use.ts";

/** The API has one pod, which mirrors the static pod "static". `uid` is the pod of the only running container. */
function useWith(uid: string) {
  const mirror = { metadata: { uid: "mirror", annotations: { "kubernetes.io/config.mirror": "static" } } };
  const options = {
    nodeName: "n1",
    client: { listAll: async () => ({ items: [{ ...mirror, spec: { containers: [] }, status: {} }] }) },
    runtime: { list: async () => ({ containers: [{ state: "running", pod: { uid, namespace: "a", name: "b" } }] }) },
    files: { resolve: async (path: string) => path },
  };
  return findPathUse(options as unknown as PathUseOptions, "/srv/db");
}

test("a static pod is not mistaken for a deleted pod, whose mounts are unknown", async () => {
  expect(await useWith("static")).toEqual({ podUids: [], running: undefined, orphaned: undefined });
  expect(await useWith("deleted")).toEqual({ podUids: [], running: "a/b", orphaned: "a/b" });
});
