import { expect, test } from "bun:test";
import { type Responder, wherry } from "../cluster.test_support.ts";

const volumeName = "pvc-1";
const path = "/var/lib/wherry/storage/pvc-1_default_data";
const claim = {
  apiVersion: "v1",
  kind: "PersistentVolumeClaim",
  metadata: { name: "data", namespace: "default", uid: "1", finalizers: ["kubernetes.io/pvc-protection"] },
  spec: { accessModes: ["ReadWriteOnce"], storageClassName: "local-path", volumeMode: "Filesystem", volumeName },
  status: { phase: "Bound", accessModes: ["ReadWriteOnce"], capacity: { storage: "5Gi" } },
};
const requirement = { key: "kubernetes.io/hostname", operator: "In", values: ["boat"] };
const volume = {
  apiVersion: "v1",
  kind: "PersistentVolume",
  metadata: { name: volumeName, uid: "v", annotations: { "pv.kubernetes.io/provisioned-by": "rancher.io/local-path" } },
  spec: {
    accessModes: ["ReadWriteOnce"],
    capacity: { storage: "5Gi" },
    claimRef: { namespace: "default", name: "data", uid: "1" },
    local: { path },
    nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [requirement] }] } },
    persistentVolumeReclaimPolicy: "Delete",
    storageClassName: "local-path",
    volumeMode: "Filesystem",
  },
  status: { phase: "Bound" },
};
const storageCapacity = {
  metadata: { name: "local-path-boat", namespace: "kube-system" },
  storageClassName: "local-path",
  nodeTopology: { matchLabels: { "kubernetes.io/hostname": "boat" } },
  capacity: "62464Mi",
};
const pod = {
  metadata: { name: "db-0", namespace: "default" },
  spec: { containers: [{ name: "db" }], volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }] },
};

const respond: Responder = ({ path: requestPath }) => {
  if (requestPath.includes("/persistentvolumeclaims/data")) return claim;
  if (requestPath.includes("/persistentvolumes/pvc-1")) return volume;
  if (requestPath.includes("/persistentvolumes")) return { items: [volume] };
  if (requestPath.includes("/csistoragecapacities")) return { items: [storageCapacity] };
  return { items: requestPath.includes("/pods") ? [pod] : [] };
};

test("describes a claim with its pods, the location of its data and the free space", async () => {
  expect((await wherry(["describe", "pvc", "data"], { respond })).out).toBe(`Name:          data
Namespace:     default
StorageClass:  local-path
Status:        Bound
Volume:        pvc-1
Labels:        <none>
Annotations:   <none>
Finalizers:    [kubernetes.io/pvc-protection]
Capacity:      5Gi
Access Modes:  RWO
VolumeMode:    Filesystem
Location:      ${path} on node boat
Free Space:    61.0Gi; 1 volume of this class requested 5Gi
Used By:       db-0
Events:        <none>
`);
});

test("describes a volume in kubectl's format, with the location of its data", async () => {
  expect((await wherry(["describe", "pv", "pvc-1"], { respond })).out).toBe(`Name:              pvc-1
Labels:            <none>
Annotations:       pv.kubernetes.io/provisioned-by: rancher.io/local-path
Finalizers:        []
StorageClass:      local-path
Status:            Bound
Claim:             default/data
Reclaim Policy:    Delete
Access Modes:      RWO
VolumeMode:        Filesystem
Capacity:          5Gi
Node Affinity:     
  Required Terms:  
    Term 0:        kubernetes.io/hostname in [boat]
Message:           
Location:          ${path} on node boat
Free Space:        61.0Gi; 1 volume of this class requested 5Gi
Source:
    Type:  LocalVolume (a persistent volume backed by local storage on a node)
    Path:  ${path}
Events:    <none>
`);
});
