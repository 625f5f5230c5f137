import { expect, test } from "bun:test";
import { eventKind } from "../../kinds/core/event.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { csiDriverKind } from "../../kinds/storage/csi_driver.ts";
import { attachedVolumeName, attachmentName } from "../../kinds/storage/csi_names.ts";
import { volumeAttachmentKind } from "../../kinds/storage/volume_attachment.ts";
import { simulate } from "../../sim/simulation.ts";
import { type TestCluster, testCluster } from "../cluster.test_support.ts";
import { runAttachDetachController } from "./attachments.ts";

const driver = "boats.example.com";
const volumeName = attachedVolumeName(driver, "handle-data");
const attachmentRef = (node: string) => ({ name: attachmentName(driver, "handle-data", node) });

/** A fixture with two nodes, the claim `data` with its volume, and pods that use the claim. */
class Fixture {
  readonly cluster: TestCluster;

  constructor(cluster: TestCluster) {
    this.cluster = cluster;
  }

  /** Advances the virtual clock until the promise settles. */
  complete<T>(promise: Promise<T>): Promise<T> {
    return this.cluster.clock.complete(promise, 1000);
  }

  async createNodesAndVolume(accessModes = ["ReadWriteOnce"]): Promise<void> {
    const { client } = this.cluster;
    for (const node of ["east", "west"]) {
      const status = { conditions: [{ type: "Ready", status: "True" }] };
      await this.complete(client.create(nodeKind, { metadata: { name: node }, status }));
    }
    const claimRef = { namespace: "default", name: "data" };
    const claim = await this.complete(
      client.create(persistentVolumeClaimKind, { metadata: claimRef, spec: { accessModes, volumeName: "pv" } }),
    );
    const spec = {
      accessModes,
      csi: { driver, volumeHandle: "handle-data" },
      claimRef: { ...claimRef, uid: claim.metadata.uid },
    };
    await this.complete(client.create(persistentVolumeKind, { metadata: { name: "pv" }, spec }));
  }

  /** Creates a running pod that uses the claim. */
  async createPod(pod: string, nodeName: string): Promise<void> {
    const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
    const spec = { nodeName, containers: [{ name: "main", image: "nginx" }], volumes };
    const main = { name: "main", image: "nginx", imageID: "", ready: true, restartCount: 0, state: { running: {} } };
    const status = { phase: "Running", containerStatuses: [main] };
    await this.complete(
      this.cluster.client.create(podKind, { metadata: { namespace: "default", name: pod }, spec, status }),
    );
  }

  async deletePod(pod: string): Promise<void> {
    const options = { gracePeriodSeconds: 0 };
    await this.complete(this.cluster.client.delete(podKind, { namespace: "default", name: pod }, options));
  }

  /** Sets `volumesInUse`, as the kubelet does. */
  async setVolumesInUse(node: string, volumesInUse: string[]): Promise<void> {
    const found = mutableCopy(await this.complete(this.cluster.client.get(nodeKind, { name: node })));
    found.status = { ...found.status, volumesInUse };
    await this.complete(this.cluster.client.updateStatus(nodeKind, found));
  }

  /** Sets the attachment's status, as the external-attacher does. */
  async setAttachmentStatus(
    node: string,
    status: { attached: boolean; attachError?: { message: string } },
  ): Promise<void> {
    await this.until(() => this.attachmentNodes().includes(node), `the VolumeAttachment for ${node}`);
    const found = mutableCopy(await this.complete(this.cluster.client.get(volumeAttachmentKind, attachmentRef(node))));
    await this.complete(this.cluster.client.updateStatus(volumeAttachmentKind, { ...found, status }));
  }

  /** The nodes that have a VolumeAttachment. */
  attachmentNodes(): string[] {
    return this.cluster.api.stored(volumeAttachmentKind).map(({ spec }) => spec.nodeName);
  }

  /** The volumes that the Node's status lists as attached. */
  reportedVolumes(node: string): string[] {
    const found = this.cluster.api.stored(nodeKind).find(({ metadata }) => metadata.name === node);
    return found?.status.volumesAttached?.map((volume) => volume.name) ?? [];
  }

  events(pod: string): string[] {
    return this.cluster.api
      .stored(eventKind)
      .filter(({ involvedObject }) => involvedObject.name === pod)
      .map(({ type, reason, message }) => `${type} ${reason}: ${message}`);
  }

  until(condition: () => boolean, description: string, limitMs = 10_000): Promise<void> {
    return this.cluster.clock.runUntil(condition, limitMs, description);
  }
}

const withFixture = (seed: number, scenario: (fixture: Fixture) => Promise<void>) =>
  simulate(seed, async (sim) => {
    const cluster = testCluster(sim);
    cluster.run(runAttachDetachController);
    await scenario(new Fixture(cluster));
  });

test("a volume is attached for a pod, and detached when the node has stopped using it", () =>
  withFixture(1, async (fixture) => {
    await fixture.createNodesAndVolume();
    await fixture.createPod("one", "east");
    await fixture.until(() => fixture.attachmentNodes().length === 1, "the VolumeAttachment");
    expect(fixture.cluster.api.stored(volumeAttachmentKind)[0]).toMatchObject({
      metadata: attachmentRef("east"),
      spec: { attacher: driver, nodeName: "east", source: { persistentVolumeName: "pv" } },
    });
    expect(fixture.reportedVolumes("east")).toEqual([]);
    await fixture.setAttachmentStatus("east", { attached: true });
    await fixture.until(() => fixture.reportedVolumes("east").length === 1, "the Node's status");
    expect(fixture.reportedVolumes("east")).toEqual([volumeName]);
    const expected = 'Normal SuccessfulAttachVolume: AttachVolume.Attach succeeded for volume "pv" ';
    await fixture.until(() => fixture.events("one").includes(expected), "the event");

    await fixture.setVolumesInUse("east", [volumeName]);
    await fixture.deletePod("one");
    await fixture.cluster.clock.advance(3_600_000);
    expect(fixture.attachmentNodes()).toEqual(["east"]);
    await fixture.setVolumesInUse("east", []);
    await fixture.until(() => fixture.attachmentNodes().length === 0, "the detachment");
    expect(fixture.reportedVolumes("east")).toEqual([]);
  }));

test("a volume is detached even if its PersistentVolume was deleted while the node still used it", () =>
  withFixture(7, async (fixture) => {
    await fixture.createNodesAndVolume();
    await fixture.createPod("one", "east");
    await fixture.setAttachmentStatus("east", { attached: true });
    await fixture.setVolumesInUse("east", [volumeName]);
    await fixture.deletePod("one");
    await fixture.complete(fixture.cluster.client.delete(persistentVolumeKind, { name: "pv" }));
    await fixture.cluster.clock.advance(10_000);
    expect(fixture.reportedVolumes("east")).toEqual([volumeName]);
    await fixture.setVolumesInUse("east", []);
    await fixture.until(() => fixture.attachmentNodes().length === 0, "the detachment");
  }));

test("a ReadWriteOnce volume moves to another node only after the first node releases it", () =>
  withFixture(2, async (fixture) => {
    await fixture.createNodesAndVolume();
    await fixture.createPod("one", "east");
    await fixture.setAttachmentStatus("east", { attached: true });
    await fixture.setVolumesInUse("east", [volumeName]);
    await fixture.createPod("two", "west");
    const expected =
      'Warning FailedAttachVolume: Multi-Attach error for volume "pv" Volume is already used by pod(s) one';
    await fixture.until(() => fixture.events("two").includes(expected), "the event");
    expect(fixture.attachmentNodes()).toEqual(["east"]);
    await fixture.deletePod("one");
    await fixture.setVolumesInUse("east", []);
    await fixture.until(() => fixture.attachmentNodes().join() === "west", "the move");
  }));

test("a ReadWriteMany volume is attached to several nodes at once", () =>
  withFixture(3, async (fixture) => {
    await fixture.createNodesAndVolume(["ReadWriteMany"]);
    await fixture.createPod("one", "east");
    await fixture.createPod("two", "west");
    await fixture.until(() => fixture.attachmentNodes().length === 2, "both attachments");
  }));

test("no VolumeAttachment is created for a driver with attachRequired false", () =>
  withFixture(4, async (fixture) => {
    const { client } = fixture.cluster;
    await fixture.complete(
      client.create(csiDriverKind, { metadata: { name: driver }, spec: { attachRequired: false } }),
    );
    await fixture.createNodesAndVolume();
    await fixture.createPod("one", "east");
    await fixture.cluster.clock.advance(10_000);
    expect(fixture.attachmentNodes()).toEqual([]);
  }));

test("an attach error or timeout is reported on the pod", () =>
  withFixture(5, async (fixture) => {
    await fixture.createNodesAndVolume();
    await fixture.createPod("one", "east");
    const timeoutMessage = `timed out waiting for external-attacher of ${driver} CSI driver to attach volume handle-data`;
    const failurePrefix = 'Warning FailedAttachVolume: AttachVolume.Attach failed for volume "pv" : ';
    await fixture.until(() => fixture.events("one").includes(failurePrefix + timeoutMessage), "the time-out", 150_000);
    await fixture.setAttachmentStatus("east", { attached: false, attachError: { message: "no such quay" } });
    await fixture.until(() => fixture.events("one").includes(`${failurePrefix}no such quay`), "the driver's error");
  }));

test("a volume is force-detached from an unreachable or out-of-service node", () =>
  withFixture(6, async (fixture) => {
    const { client, clock } = fixture.cluster;
    await fixture.createNodesAndVolume();
    const makeUnreachable = async (node: string, taints: { key: string; effect: string }[]) => {
      await fixture.setVolumesInUse(node, [volumeName]);
      const found = mutableCopy(await fixture.complete(client.get(nodeKind, { name: node })));
      const conditions = [{ type: "Ready", status: "Unknown" }];
      const unreachableNode = await fixture.complete(
        client.updateStatus(nodeKind, { ...found, status: { ...found.status, conditions } }),
      );
      await fixture.complete(
        client.update(nodeKind, mutableCopy({ ...unreachableNode, spec: { ...unreachableNode.spec, taints } })),
      );
    };
    await fixture.createPod("one", "east");
    await fixture.setAttachmentStatus("east", { attached: true });
    await makeUnreachable("east", []);
    await fixture.deletePod("one");
    await clock.advance(350_000);
    expect(fixture.attachmentNodes()).toEqual(["east"]);
    await fixture.until(() => fixture.attachmentNodes().length === 0, "the detachment", 20_000);

    await fixture.createPod("two", "west");
    await fixture.setAttachmentStatus("west", { attached: true });
    await makeUnreachable("west", [{ key: "node.kubernetes.io/out-of-service", effect: "NoExecute" }]);
    await fixture.deletePod("two");
    await fixture.until(() => fixture.attachmentNodes().length === 0, "the detachment", 2000);
  }));
