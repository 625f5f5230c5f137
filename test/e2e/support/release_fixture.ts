/** What the test of the earlier releases' data shares with the script that writes that data. */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { type NodeUnderTest, root } from "./node_under_test.ts";

export const fixtures = join(root, "test", "fixtures", "releases");
export const passphraseEnv = { WHERRY_BACKUP_PASSPHRASE: "release-fixture" };
/** A node that changes none of its objects, and nothing outside its directory. */
export const idleNode = {
  nodeName: "rel1",
  flags: ["--node-ip", "192.0.2.10", "--disable", "kubelet,proxy,controllers,scheduler"],
};

const resources = [
  "secrets",
  "configmaps",
  "services",
  "deployments.apps",
  "statefulsets.apps",
  "cronjobs.batch",
  "ingresses.networking.k8s.io",
  "networkpolicies.networking.k8s.io",
  "persistentvolumeclaims",
  "roles.rbac.authorization.k8s.io",
  "rolebindings.rbac.authorization.k8s.io",
  "resourcequotas",
  "poddisruptionbudgets.policy",
  "horizontalpodautoscalers.autoscaling",
  "boats.harbour.example.com",
  "customresourcedefinitions.apiextensions.k8s.io",
  "validatingadmissionpolicies.admissionregistration.k8s.io",
];

export interface Stored {
  readonly kind: string;
  readonly metadata: { readonly name: string };
}

export async function readAll(node: NodeUnderTest): Promise<Stored[]> {
  const get = async (what: string) =>
    JSON.parse(await node.mustWherry(["get", what, "-n", "rel", "-o", "json", "--show-managed-fields"]));
  const objects: Stored[] = [await get("namespaces/rel"), ...(await get(resources.join())).items];
  return objects.filter(({ metadata }) => metadata.name !== "kube-root-ca.crt");
}

/** Resolves to the objects that the release's API returned. */
export async function recordedObjects(release: string): Promise<Stored[]> {
  const packed = await readFile(join(fixtures, `${release}.jsonl.gz`));
  const lines = new TextDecoder().decode(Bun.gunzipSync(packed)).trim().split("\n");
  return lines.map((line) => JSON.parse(line));
}
