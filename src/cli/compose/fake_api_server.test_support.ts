/** A fake API server that stores objects and has no controllers. */
import { type AnyObject, anyObject } from "../../client/rest/object.ts";
import { isRecord } from "../../lib/record.ts";
import { releaseBackupsPath } from "../../wherry_api/storage/release_backup_api.ts";
import type { Responder } from "../cluster.test_support.ts";

const resourcePathPattern = /^(\/api\/v1|\/apis\/[^/]+\/v1)(?:\/namespaces\/([^/]+))?\/([a-z]+)(?:\/([^/]+))?$/;

function mergePatch(target: unknown, patch: unknown): unknown {
  if (!isRecord(patch) || !isRecord(target)) return patch;
  const changes = Object.entries(patch).map(([key, value]) => [key, mergePatch(target[key], value) ?? undefined]);
  return { ...target, ...Object.fromEntries(changes) };
}

/**
 * Creates the fake server. `initial` maps API paths to objects. `status` is merged into every object. The default
 * status makes every Deployment look available and every Job look finished.
 */
export function fakeApiServer(
  initial: Readonly<Record<string, object>> = {},
  status: object = { availableReplicas: 1, updatedReplicas: 1, replicas: 1, observedGeneration: 1, succeeded: 1 },
) {
  const stored = new Map<string, AnyObject>();
  const withServerFields = (path: string, object: unknown) => {
    const metadata = { uid: path, generation: 1, namespace: resourcePathPattern.exec(path)?.[2] };
    return anyObject(mergePatch(object, { metadata, status }));
  };
  for (const [path, object] of Object.entries(initial)) stored.set(path, withServerFields(path, object));
  const respond: Responder = ({ method, path: url, body }) => {
    const [path = "", search = ""] = url.split("?");
    const [, group, namespace, plural, name] = resourcePathPattern.exec(path) ?? [];
    const save = (key: string, object: unknown) => {
      if (!search.includes("dryRun")) stored.set(key, withServerFields(key, object));
      return withServerFields(key, object);
    };
    if (plural === "selfsubjectaccessreviews") return { status: { allowed: true } };
    if (plural === "selfsubjectreviews") return { status: { userInfo: { username: "ada" } } };
    // There is no data to save before a deploy.
    if (path === releaseBackupsPath) return {};
    // A pod that pulls images has finished at once.
    if (method === "POST" && plural === "pods" && anyObject(body).metadata?.name === undefined)
      return save(`${path}/pull`, mergePatch(body, { metadata: { name: "pull" }, status: { phase: "Succeeded" } }));
    if (method === "POST") return save(`${path}/${anyObject(body).metadata?.name}`, body);
    if (search.includes("watch")) return new Response("");
    // There are no pods. A caller who may not list a workload's ReplicaSets judges it by its status alone.
    if (plural === "replicasets" && search.includes("app.kubernetes.io"))
      return Response.json({ kind: "Status", code: 403, reason: "Forbidden" }, { status: 403 });
    if (name === undefined) {
      const terms = new URLSearchParams(search).get("labelSelector")?.split(",") ?? [];
      const items = [...stored].flatMap(([key, object]) => {
        const [, keyGroup, keyNamespace, keyPlural] = resourcePathPattern.exec(key) ?? [];
        const labels = Object.entries(object.metadata?.labels ?? {}).flatMap((pair) => [pair[0], pair.join("=")]);
        const isListed = keyGroup === group && keyPlural === plural && (namespace ?? keyNamespace) === keyNamespace;
        return isListed && terms.every((term) => labels.includes(term)) ? [object] : [];
      });
      return { items };
    }
    const object = stored.get(path);
    if (object === undefined) return path === "/api/v1/namespaces/default" ? { metadata: { name } } : undefined;
    if (method === "DELETE" && !search.includes("dryRun")) stored.delete(path);
    return method === "PUT" ? save(path, body) : method === "PATCH" ? save(path, mergePatch(object, body)) : object;
  };
  return { respond, stored };
}
