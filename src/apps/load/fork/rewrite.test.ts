import { expect, test } from "bun:test";
import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import type { ForkRecord } from "../../../wherry_api/storage/fork.ts";
import { rewriteForFork } from "./rewrite.ts";

const record: ForkRecord = {
  purpose: "fork",
  isComplete: true,
  hosts: ["copy.example.com"],
  domains: { "shop.example.com": "copy.example.com" },
  mounts: [{ path: "/srv/shop/data", claim: "host-data", subPath: "data", size: "1Gi", isWritable: true }],
};

/** Also checks that the original is unchanged, and that a second rewrite changes nothing. */
function rewrite(object: AnyObject, fork = record) {
  const before = structuredClone(object);
  const result = rewriteForFork(object, { namespace: "copy", fork });
  expect(object).toEqual(before);
  if (result.object) expect(rewriteForFork(result.object, { namespace: "copy", fork }).object).toEqual(result.object);
  return result;
}

const objectOf = (apiVersion: string, kind: string, spec: object = {}, annotations = {}): AnyObject => ({
  apiVersion,
  kind,
  metadata: { name: "web", annotations },
  spec,
});
const podWith = (volume: object) =>
  objectOf("v1", "Pod", {
    volumes: [{ name: "v", ...volume }],
    containers: [{ name: "web", volumeMounts: [{ name: "v", mountPath: "/v" }] }],
  });
const ingressFor = (hosts: readonly string[], annotations = {}) =>
  objectOf(
    "networking.k8s.io/v1",
    "Ingress",
    { rules: hosts.map((host) => ({ host })), tls: [{ hosts }] },
    annotations,
  );

test.each([
  ["a saved directory", { hostPath: { path: "/srv/shop/data/" } }, /^host-data$/, "data"],
  ["a path inside it", { hostPath: { path: "/srv/shop/data/a/b" } }, /^host-data$/, "data/a/b"],
  ["a path beside it", { hostPath: { path: "/srv/shop/data2" } }, /^host-data2-\w{8}$/, undefined],
  ["an NFS share", { nfs: { server: "nas", path: "/shop" } }, /^host-.*\w{8}$/, undefined],
])("%s becomes a claim of the fork", (_, volume, claimName, subPath) => {
  const { object, added } = rewrite(podWith(volume));
  const name = added[0]?.metadata?.name;
  expect(name).toMatch(claimName);
  expect(listAt(object, "spec", "volumes")).toEqual([{ name: "v", persistentVolumeClaim: { claimName: name } }]);
  const [mount] = listAt(listAt(object, "spec", "containers")[0], "volumeMounts");
  expect(fieldOf(mount, "subPath")).toBe(subPath);
});

test.each(["/var/run/docker.sock", "/proc", "/dev/sda"])("%s is not mounted", (path) => {
  const { object, notes } = rewrite(podWith({ hostPath: { path } }));
  expect(object?.spec).toEqual({ volumes: [], containers: [{ name: "web", volumeMounts: [] }] });
  expect(textsOf(notes)).toEqual([`the fork does not mount the server's ${path}`]);
});

test("a pod loses its access to the host, and a Service its published ports", () => {
  const container = { ports: [{ containerPort: 80, hostPort: 80 }], securityContext: { privileged: true } };
  expect(rewrite(objectOf("v1", "Pod", { hostNetwork: true, containers: [container] })).object?.spec).toEqual({
    containers: [{ ports: [{ containerPort: 80 }], securityContext: {} }],
  });
  const spec = { type: "LoadBalancer", externalIPs: ["192.0.2.1"], ports: [{ port: 80, nodePort: 30080 }] };
  expect(rewrite(objectOf("v1", "Service", spec)).object?.spec).toEqual({ type: "ClusterIP", ports: [{ port: 80 }] });
});

test.each([
  ["a schedule", objectOf("batch/v1", "CronJob")],
  ["a role binding", objectOf("rbac.authorization.k8s.io/v1", "RoleBinding")],
  ["a custom resource", objectOf("example.com/v1", "Deployment")],
  ["an object of another namespace", { ...objectOf("v1", "Secret"), metadata: { name: "a", namespace: "shop" } }],
  ["a route for another domain", ingressFor(["admin.example.com"])],
])("the fork does not get %s, and says so", (_, original) => {
  expect(rewrite(original)).toMatchObject({
    object: undefined,
    notes: [{ text: expect.stringContaining("the fork does not") }],
  });
});

test("a route gets the fork's domain, and the fork's login unless the fork is public", () => {
  const secret = "nginx.ingress.kubernetes.io/auth-secret";
  for (const host of ["shop.example.com", "copy.example.com"]) {
    const { object } = rewrite(ingressFor([host, "admin.example.com"], { [secret]: "of-the-original" }));
    expect(object?.spec).toEqual({ rules: [{ host: "copy.example.com" }] });
    expect(object?.metadata?.annotations?.[secret]).toBe("wherry-fork-password");
  }
  const { object } = rewrite(ingressFor(["shop.example.com"]), { ...record, isPublic: true });
  expect(object?.metadata?.annotations?.[secret]).toBeUndefined();
});

test("an app's address moves to the fork, but not its mail addresses or other hosts", () => {
  const data = (host: string) => ({ A: btoa(`'https://${host}/a' me@shop.example.com smtp.shop.example.com`) });
  const metadata = { name: "web-env", labels: { "compose.wherry.io/environment": "web" } };
  const secret = { apiVersion: "v1", kind: "Secret", metadata, data: data("shop.example.com") };
  expect(rewrite(secret, { ...record, movesAddresses: true }).object?.data).toEqual(data("copy.example.com"));
  expect(rewrite(secret).object).toEqual(secret);
});
