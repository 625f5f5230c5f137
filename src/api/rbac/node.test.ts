import { beforeAll, describe, expect, test } from "bun:test";
import type { Identity } from "../core.ts";
import { rejectionOf, TestCluster, valueAt } from "../registry/cluster.test_support.ts";

const nodeIdentity: Identity = { name: "system:node:boat", groups: ["system:nodes", "system:authenticated"] };
const clusterScope = { namespace: undefined };
const asNode = { identity: nodeIdentity };

describe("a node", () => {
  let cluster: TestCluster;
  const rejectionCode = async (work: Promise<unknown>) => (await rejectionOf(work)).code;

  beforeAll(async () => {
    cluster = await TestCluster.started();
    await cluster.create("namespaces", { metadata: { name: "kube-node-lease" } }, clusterScope);
    for (const name of ["mine", "theirs", "unused"]) {
      await cluster.create("secrets", { metadata: { name } });
      await cluster.create("configmaps", { metadata: { name } });
      await cluster.create("serviceaccounts", { metadata: { name } });
    }
    for (const [name, nodeName] of [
      ["mine", "boat"],
      ["theirs", "ship"],
    ]) {
      const env = [{ name: "A", valueFrom: { secretKeyRef: { name, key: "a" } } }];
      const containers = [{ name: "a", image: "x", env, envFrom: [{ configMapRef: { name } }] }];
      const sources = [{ serviceAccountToken: { path: "token", audience: "vault" } }];
      const volumes = [{ name: "token", projected: { sources } }];
      const spec = { nodeName, serviceAccountName: name, containers, volumes };
      await cluster.create("pods", { metadata: { name }, spec });
    }
  });

  test("can read the Secrets and ConfigMaps of its own pods, but only by name", async () => {
    await cluster.get("secrets", "mine", asNode);
    await cluster.get("configmaps", "mine", asNode);
    expect(await cluster.list("secrets", { fieldSelector: "metadata.name=mine" }, asNode)).toHaveLength(1);
    for (const name of ["theirs", "unused", "absent"]) {
      expect(await rejectionCode(cluster.get("secrets", name, asNode))).toBe(403);
      expect(await rejectionCode(cluster.get("configmaps", name, asNode))).toBe(403);
    }
    expect(await rejectionCode(cluster.list("secrets", {}, asNode))).toBe(403);
    expect((await rejectionOf(cluster.get("secrets", "theirs", asNode))).message).toEndWith(
      ": no relationship found between node 'boat' and this object",
    );
  });

  test("can read only its own pods and its own Node", async () => {
    await cluster.get("pods", "mine", asNode);
    expect(
      await cluster.list("pods", { fieldSelector: "spec.nodeName=boat" }, { ...asNode, ...clusterScope }),
    ).toHaveLength(1);
    expect(await rejectionCode(cluster.list("pods", {}, asNode))).toBe(403);
    expect(await rejectionCode(cluster.list("pods", { fieldSelector: "spec.nodeName!=ship" }, asNode))).toBe(403);
    expect(await rejectionCode(cluster.get("pods", "theirs", asNode))).toBe(403);
    expect(await rejectionCode(cluster.get("nodes", "ship", { ...asNode, ...clusterScope }))).toBe(403);
  });

  test("can request only tokens that are bound to its own pods", async () => {
    const requestToken = async (name: string, pod?: string, audiences: string[] = []) => {
      const uid = pod && valueAt(await cluster.get("pods", pod), "metadata.uid");
      const spec = pod ? { boundObjectRef: { apiVersion: "v1", kind: "Pod", name: pod, uid } } : {};
      const requestOptions = { name, subresource: "token", ...asNode };
      return cluster.send("create", "serviceaccounts", requestOptions, { spec: { ...spec, audiences } });
    };
    await requestToken("mine", "mine");
    await requestToken("mine", "mine", ["vault"]);
    expect((await rejectionOf(requestToken("mine", "mine", ["bank"]))).message).toEndWith(
      'audience "bank" not found in pod spec volume, system:node:boat is not authorized to request tokens for this audience',
    );
    expect(await rejectionCode(requestToken("mine", "mine", ["vault", "bank"]))).toBe(403);
    expect((await rejectionOf(requestToken("mine"))).message).toContain("node requested token not bound to a pod");
    expect(await rejectionCode(requestToken("theirs", "theirs"))).toBe(403);
    expect(await rejectionCode(requestToken("mine", "theirs"))).toBe(403);
  });

  test("can write its own Node and Lease, but not taints, ownerReferences or restricted labels", async () => {
    const requestOptions = { ...asNode, ...clusterScope };
    const labels = { "kubernetes.io/hostname": "boat", tier: "a" };
    expect(await rejectionCode(cluster.create("nodes", { metadata: { name: "ship" } }, requestOptions))).toBe(403);
    const restrictedLabels = { ...labels, "node-restriction.kubernetes.io/vault": "1" };
    expect(
      await rejectionCode(
        cluster.create("nodes", { metadata: { name: "boat", labels: restrictedLabels } }, requestOptions),
      ),
    ).toBe(403);
    const node = await cluster.create("nodes", { metadata: { name: "boat", labels } }, requestOptions);
    const tainted = { ...node, spec: { taints: [{ key: "a", effect: "NoSchedule" }] } };
    expect((await rejectionOf(cluster.update("nodes", "boat", tainted, requestOptions))).message).toContain(
      "not allowed to modify taints",
    );
    const nonexistentOwners = [{ apiVersion: "v1", kind: "Namespace", name: "gone", uid: "1" }];
    const ownerPatch = { metadata: { ownerReferences: nonexistentOwners } };
    expect(
      (await rejectionOf(cluster.patch("nodes", "boat", "application/merge-patch+json", ownerPatch, requestOptions)))
        .message,
    ).toContain("not allowed to modify ownerReferences");
    const labelPatch = { metadata: { labels: { "node-role.kubernetes.io/control-plane": "" } } };
    expect(
      await rejectionCode(cluster.patch("nodes", "boat", "application/merge-patch+json", labelPatch, requestOptions)),
    ).toBe(403);

    const createLease = (name: string, namespace: string) =>
      cluster.create("leases", { metadata: { name }, spec: { holderIdentity: "boat" } }, { ...asNode, namespace });
    await createLease("boat", "kube-node-lease");
    expect(await rejectionCode(createLease("ship", "kube-node-lease"))).toBe(403);
    expect(await rejectionCode(createLease("boat", "default"))).toBe(403);
  });

  test("can update and delete its own pods, and can create only mirror pods", async () => {
    const status = { status: { phase: "Running" } };
    const patchStatus = (name: string) =>
      cluster.patch("pods", name, "application/merge-patch+json", status, { ...asNode, subresource: "status" });
    await patchStatus("mine");
    expect(await rejectionCode(patchStatus("theirs"))).toBe(403);
    expect(await rejectionCode(cluster.delete("pods", "theirs", undefined, asNode))).toBe(403);
    const pod = { metadata: { name: "new" }, spec: { nodeName: "boat", containers: [{ name: "a", image: "x" }] } };
    expect((await rejectionOf(cluster.create("pods", pod, asNode))).message).toContain("can only create mirror pods");
    // The API server adds no token volume to a mirror pod, because the node could use that volume to gain access to
    // more objects.
    const nodeObject = await cluster.get("nodes", "boat", { ...asNode, ...clusterScope });
    const ownerReferences = [
      { apiVersion: "v1", kind: "Node", name: "boat", uid: valueAt(nodeObject, "metadata.uid") },
    ];
    const annotations = { "kubernetes.io/config.mirror": "1" };
    const mirrorPod = { ...pod, metadata: { name: "copy", annotations, ownerReferences } };
    expect(valueAt(await cluster.create("pods", mirrorPod, asNode), "spec.volumes")).toBeUndefined();
    const specWithForeignSecret = { ...pod.spec, volumes: [{ name: "a", secret: { secretName: "theirs" } }] };
    expect(
      (await rejectionOf(cluster.create("pods", { ...mirrorPod, spec: specWithForeignSecret }, asNode))).message,
    ).toContain("can not create pods that reference secrets");
    await cluster.delete("pods", "mine", { gracePeriodSeconds: 0 }, asNode);
    // Deleting the pod revokes access to its Secret.
    expect(await rejectionCode(cluster.get("secrets", "mine", asNode))).toBe(403);
  });

  test("can request certificates only for its own name", async () => {
    const createRequest = (name: string, request: string) => {
      const usages = ["digital signature", "client auth"];
      const pem = btoa(`-----BEGIN CERTIFICATE REQUEST-----\n${request}\n-----END CERTIFICATE REQUEST-----\n`);
      const spec = { signerName: "kubernetes.io/kube-apiserver-client-kubelet", request: pem, usages };
      return cluster.create("certificatesigningrequests", { metadata: { name }, spec }, { ...asNode, ...clusterScope });
    };
    await createRequest("own", csrs.boat);
    expect((await rejectionOf(createRequest("theirs", csrs.ship))).message).toEndWith(
      "can only create a node CSR with CN=system:node:boat",
    );
  });
});

test("a node can read Secrets and request tokens for the CSI volumes of its own pods", async () => {
  const cluster = await TestCluster.started();
  const driver = "boats.example.com";
  const tokenRequests = [{ audience: "harbour" }];
  await cluster.create("csidrivers", { metadata: { name: driver }, spec: { tokenRequests } }, clusterScope);
  await cluster.create("serviceaccounts", { metadata: { name: "default" } });
  const uids = new Map<string, unknown>();
  for (const [name, nodeName] of [
    ["mine", "boat"],
    ["theirs", "ship"],
  ] as const) {
    for (const secret of [name, `${name}-controller`]) await cluster.create("secrets", { metadata: { name: secret } });
    const secret = (secretName: string) => ({ namespace: "default", name: secretName });
    const controllerPublishSecretRef = secret(`${name}-controller`);
    const csi = { driver, volumeHandle: name, nodeStageSecretRef: secret(name), controllerPublishSecretRef };
    const claimRef = { namespace: "default", name };
    const spec = { capacity: { storage: "1Gi" }, accessModes: ["ReadWriteOnce"], csi, claimRef };
    await cluster.create("persistentvolumes", { metadata: { name }, spec }, clusterScope);
    const volumes = [{ name: "v", persistentVolumeClaim: { claimName: name } }];
    const pod = { nodeName, containers: [{ name: "a", image: "x" }], volumes };
    uids.set(name, valueAt(await cluster.create("pods", { metadata: { name }, spec: pod }), "metadata.uid"));
  }
  const rejectionCode = async (work: Promise<unknown>) => (await rejectionOf(work)).code;
  await cluster.get("secrets", "mine", asNode);
  for (const name of ["theirs", "mine-controller"])
    expect(await rejectionCode(cluster.get("secrets", name, asNode))).toBe(403);

  const requestToken = (pod: string, audience: string) => {
    const boundObjectRef = { apiVersion: "v1", kind: "Pod", name: pod, uid: uids.get(pod) };
    const requestOptions = { name: "default", subresource: "token", ...asNode };
    return cluster.send("create", "serviceaccounts", requestOptions, {
      spec: { boundObjectRef, audiences: [audience] },
    });
  };
  await requestToken("mine", "harbour");
  expect(await rejectionCode(requestToken("mine", "bank"))).toBe(403);
  expect(await rejectionCode(requestToken("theirs", "harbour"))).toBe(403);
});

/** Base64-encoded DER certificate requests for O=system:nodes, CN=system:node:NAME. */
const csrs = {
  boat: "MIHtMIGUAgEAMDIxFTATBgNVBAoMDHN5c3RlbTpub2RlczEZMBcGA1UEAwwQc3lzdGVtOm5vZGU6Ym9hdDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABM8Crx0LUZ77dvQzaWDqufWJ104mvAvTmXmV5IAjDLhTtsUPUY6cWM/P5JcxdS3SeziwCtnuyIWu9/CH0HJaR7mgADAKBggqhkjOPQQDAgNIADBFAiEAjfxToUolqIACE4h70UoGtVxZvT6JLirXqDUCDLVwO3wCIDQn/r8HXEwFr8BTZB0xgejsa9K0fIxeUWs3w+VR8bQL",
  ship: "MIHsMIGUAgEAMDIxFTATBgNVBAoMDHN5c3RlbTpub2RlczEZMBcGA1UEAwwQc3lzdGVtOm5vZGU6c2hpcDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABBAdKmf3AREX7yxWZoe62NOQQO86hqK9EpaYVlnP2/bKYBQSWTayOWwBJty7M2m0THSJ1lcXEw2VF0a6AyKnX7WgADAKBggqhkjOPQQDAgNHADBEAiBe95Wv+lGEHZCmtLyiqKM2A4gnpcUnAQBL/5Q0Cs+QFwIgPI8X4goaO02FQavJvX2oGa4NwE0NEj5n9R/CVUGip4c=",
};
