import { expect, test } from "bun:test";
import { holderAnnotation, replicatedDriver } from "../../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { localPathProvisioner } from "../../../wherry_api/storage/local_path.ts";
import {
  type HazardTestCase,
  hazardsAfter,
  type ScenarioStep,
  service,
  serviceWithVolumes,
} from "../../check/cluster.test_support.ts";

const withNamedVolume = { services: serviceWithVolumes("db", "data:/data") };
const withBindMountOn = (node: string) => ({
  services: serviceWithVolumes("db", "data:/data", "./dumps:/dumps"),
  node,
});
const withLoopbackPortOnN2 = {
  services: service("db", 'volumes: ["data:/data"], ports: ["127.0.0.1:80:80"]'),
  node: "n2",
};
const runsOnN1 =
  (provisioner = localPathProvisioner): ScenarioStep =>
  (cluster) => {
    const path = "/api/v1/namespaces/shop/persistentvolumeclaims/data";
    const claim = cluster.objects.get(path);
    const annotations = { ...claim?.metadata?.annotations, [volumeAnnotations.provisioner]: provisioner };
    cluster.put(path, { ...claim, metadata: { ...claim?.metadata, annotations } });
    const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
    const metadata = { name: "db-1", ownerReferences: [{ kind: "ReplicaSet" }] };
    cluster.put("/api/v1/namespaces/shop/pods/db-1", { metadata, spec: { nodeName: "n1", containers: [], volumes } });
  };

const stoppedOnN1: ScenarioStep = (cluster) => {
  const path = "/api/v1/namespaces/shop/persistentvolumeclaims/data";
  const claim = cluster.objects.get(path);
  const annotations = { ...claim?.metadata?.annotations, [volumeAnnotations.selectedNode]: "n1" };
  cluster.put(path, { ...claim, metadata: { ...claim?.metadata, annotations } });
  cluster.remove(/\/pods\//);
};

const movedToN2: ScenarioStep = (cluster) => {
  const path = "/api/v1/namespaces/shop/persistentvolumeclaims/data";
  const claim = cluster.objects.get(path);
  const annotations = { ...claim?.metadata?.annotations, [holderAnnotation]: "n2" };
  cluster.put(path, { ...claim, metadata: { ...claim?.metadata, annotations } });
};
const stoppedAndMovedToN2 = [withNamedVolume, runsOnN1(replicatedDriver), stoppedOnN1, movedToN2];

/**
 * Each case has a title, a sequence of deploys and cluster changes, and the IDs of the hazards (risky changes) expected
 * for the last deploy. A bind mount or a loopback port pins a service to `node`, where the deploy command runs.
 */
const cases: HazardTestCase[] = [
  [
    "a stopped service that is redeployed from another node",
    [withNamedVolume, runsOnN1(), stoppedOnN1, withBindMountOn("n2")],
    ["data:db:node"],
  ],
  [
    "a stopped service that is redeployed from the node that has its data",
    [withNamedVolume, runsOnN1(), stoppedOnN1, withBindMountOn("n1")],
    [],
  ],
  [
    "a replicated volume on another node",
    [withNamedVolume, runsOnN1(replicatedDriver), withLoopbackPortOnN2],
    ["data:db:node"],
  ],
  ["the first holder of a volume that has moved", [...stoppedAndMovedToN2, withBindMountOn("n1")], ["data:db:node"]],
  ["the present holder of a volume that has moved", [...stoppedAndMovedToN2, withBindMountOn("n2")], []],
  ["a bind mount on another node", [withNamedVolume, runsOnN1(), withBindMountOn("n2")], ["data:db:node"]],
  ["a loopback port on another node", [withNamedVolume, runsOnN1(), withLoopbackPortOnN2], ["data:db:node"]],
  ["a bind mount on the data's node", [withNamedVolume, runsOnN1(), withBindMountOn("n1")], []],
  [
    "a CSI volume, which is not tied to a node",
    [withNamedVolume, runsOnN1("csi.example.com"), withBindMountOn("n2")],
    [],
  ],
  [
    "a Dockerfile VOLUME whose data is on another node",
    [
      { services: service("db") },
      (cluster) => cluster.addImageVolume("db", "/data"),
      { services: serviceWithVolumes("db", "./dumps:/dumps"), node: "n2" },
    ],
    ["data:db:node"],
  ],
];

test.each(cases)(
  "checks whether a service would be pinned to a node without its data: %s",
  async (_, history, expected) => expect(await hazardsAfter(history)).toEqual([...expected]),
);
