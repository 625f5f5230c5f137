import { expect, test } from "bun:test";
import { eventKind } from "../../kinds/core/event.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { editable } from "../../kinds/kind.ts";
import { csiDriverKind } from "../../kinds/storage/csi_driver.ts";
import { attachedVolumeName, attachmentName } from "../../kinds/storage/csi_names.ts";
import { volumeAttachmentKind } from "../../kinds/storage/volume_attachment.ts";
import { simulate } from "../../sim/simulation.ts";
import { type TestCluster, testCluster } from "../cluster.test_support.ts";
import { runAttachments } from "./attachments.ts";

const driver = "boats.example.com";
const name = attachedVolumeName(driver, "handle-data");
const attachment = (node: string) => ({ name: attachmentName(driver, "handle-data", node) });

/** A fixture with two nodes, the claim `data` with its volume, and pods that use the claim. */
class Harbour {
  readonly cluster: TestCluster;

  constructor(cluster: TestCluster) {
    this.cluster = cluster;
  }

  do<T>(promise: Promise<T>): Promise<T> {
    return this.cluster.clock.complete(promise, 1000);
  }

  async build(accessModes = ["ReadWriteOnce"]): Promise<void> {
    const { client } = this.cluster;
    for (const node of ["east", "west"]) {
      const status = { conditions: [{ type: "Ready", status: "True" }] };
      await this.do(client.create(nodeKind, { metadata: { name: node }, status }));
    }
    const where = { namespace: "default", name: "data" };
    const claim = await this.do(
      client.create(persistentVolumeClaimKind, { metadata: where, spec: { accessModes, volumeName: "pv" } }),
    );
    const spec = {
      accessModes,
      csi: { driver, volumeHandle: "handle-data" },
      claimRef: { ...where, uid: claim.metadata.uid },
    };
    await this.do(client.create(persistentVolumeKind, { metadata: { name: "pv" }, spec }));
  }

  async pod(pod: string, nodeName: string): Promise<void> {
    const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
    const spec = { nodeName, containers: [{ name: "main", image: "nginx" }], volumes };
    const main = { name: "main", image: "nginx", imageID: "", ready: true, restartCount: 0, state: { running: {} } };
    const status = { phase: "Running", containerStatuses: [main] };
    await this.do(this.cluster.client.create(podKind, { metadata: { namespace: "default", name: pod }, spec, status }));
  }

  async remove(pod: string): Promise<void> {
    const options = { gracePeriodSeconds: 0 };
    await this.do(this.cluster.client.delete(podKind, { namespace: "default", name: pod }, options));
  }

  /** Sets `volumesInUse`, as the kubelet does. */
  async inUse(node: string, volumesInUse: string[]): Promise<void> {
    const found = editable(await this.do(this.cluster.client.get(nodeKind, { name: node })));
    found.status = { ...found.status, volumesInUse };
    await this.do(this.cluster.client.updateStatus(nodeKind, found));
  }

  /** Sets the attachment's status, as the external-attacher does. */
  async attached(node: string, status: { attached: boolean; attachError?: { message: string } }): Promise<void> {
    await this.until(() => this.attachments().includes(node), `the wish of ${node}`);
    const found = editable(await this.do(this.cluster.client.get(volumeAttachmentKind, attachment(node))));
    await this.do(this.cluster.client.updateStatus(volumeAttachmentKind, { ...found, status }));
  }

  /** The nodes that have a VolumeAttachment. */
  attachments(): string[] {
    return this.cluster.api.stored(volumeAttachmentKind).map(({ spec }) => spec.nodeName);
  }

  reported(node: string): string[] {
    const found = this.cluster.api.stored(nodeKind).find(({ metadata }) => metadata.name === node);
    return found?.status.volumesAttached?.map((volume) => volume.name) ?? [];
  }

  events(pod: string): string[] {
    return this.cluster.api
      .stored(eventKind)
      .filter(({ involvedObject }) => involvedObject.name === pod)
      .map(({ type, reason, message }) => `${type} ${reason}: ${message}`);
  }

  until(condition: () => boolean, what: string, limitMs = 10_000): Promise<void> {
    return this.cluster.clock.runUntil(condition, limitMs, what);
  }
}

const inHarbour = (seed: number, scenario: (harbour: Harbour) => Promise<void>) =>
  simulate(seed, async (sim) => {
    const cluster = testCluster(sim);
    cluster.run(runAttachments);
    await scenario(new Harbour(cluster));
  });

test("a volume is attached for a pod, and detached when the node has stopped using it", () =>
  inHarbour(1, async (harbour) => {
    await harbour.build();
    await harbour.pod("one", "east");
    await harbour.until(() => harbour.attachments().length === 1, "the VolumeAttachment");
    expect(harbour.cluster.api.stored(volumeAttachmentKind)[0]).toMatchObject({
      metadata: attachment("east"),
      spec: { attacher: driver, nodeName: "east", source: { persistentVolumeName: "pv" } },
    });
    expect(harbour.reported("east")).toEqual([]);
    await harbour.attached("east", { attached: true });
    await harbour.until(() => harbour.reported("east").length === 1, "the Node's status");
    expect(harbour.reported("east")).toEqual([name]);
    const told = 'Normal SuccessfulAttachVolume: AttachVolume.Attach succeeded for volume "pv" ';
    await harbour.until(() => harbour.events("one").includes(told), "the event");

    await harbour.inUse("east", [name]);
    await harbour.remove("one");
    await harbour.cluster.clock.advance(3_600_000);
    expect(harbour.attachments()).toEqual(["east"]);
    await harbour.inUse("east", []);
    await harbour.until(() => harbour.attachments().length === 0, "the detachment");
    expect(harbour.reported("east")).toEqual([]);
  }));

test("a volume is detached even if its PersistentVolume was deleted while the node still used it", () =>
  inHarbour(7, async (harbour) => {
    await harbour.build();
    await harbour.pod("one", "east");
    await harbour.attached("east", { attached: true });
    await harbour.inUse("east", [name]);
    await harbour.remove("one");
    await harbour.do(harbour.cluster.client.delete(persistentVolumeKind, { name: "pv" }));
    await harbour.cluster.clock.advance(10_000);
    expect(harbour.reported("east")).toEqual([name]);
    await harbour.inUse("east", []);
    await harbour.until(() => harbour.attachments().length === 0, "the detachment");
  }));

test("a ReadWriteOnce volume moves only after the first node releases it, and the waiting pod gets a Multi-Attach event", () =>
  inHarbour(2, async (harbour) => {
    await harbour.build();
    await harbour.pod("one", "east");
    await harbour.attached("east", { attached: true });
    await harbour.inUse("east", [name]);
    await harbour.pod("two", "west");
    const told = 'Warning FailedAttachVolume: Multi-Attach error for volume "pv" Volume is already used by pod(s) one';
    await harbour.until(() => harbour.events("two").includes(told), "the event");
    expect(harbour.attachments()).toEqual(["east"]);
    await harbour.remove("one");
    await harbour.inUse("east", []);
    await harbour.until(() => harbour.attachments().join() === "west", "the move");
  }));

test("a ReadWriteMany volume is attached to several nodes at once", () =>
  inHarbour(3, async (harbour) => {
    await harbour.build(["ReadWriteMany"]);
    await harbour.pod("one", "east");
    await harbour.pod("two", "west");
    await harbour.until(() => harbour.attachments().length === 2, "both");
  }));

test("no VolumeAttachment is created for a driver with attachRequired false", () =>
  inHarbour(4, async (harbour) => {
    const { client } = harbour.cluster;
    await harbour.do(client.create(csiDriverKind, { metadata: { name: driver }, spec: { attachRequired: false } }));
    await harbour.build();
    await harbour.pod("one", "east");
    await harbour.cluster.clock.advance(10_000);
    expect(harbour.attachments()).toEqual([]);
  }));

test("an attach error or timeout is reported on the pod", () =>
  inHarbour(5, async (harbour) => {
    await harbour.build();
    await harbour.pod("one", "east");
    const late = `timed out waiting for external-attacher of ${driver} CSI driver to attach volume handle-data`;
    const failed = 'Warning FailedAttachVolume: AttachVolume.Attach failed for volume "pv" : ';
    await harbour.until(() => harbour.events("one").includes(failed + late), "the time-out", 150_000);
    await harbour.attached("east", { attached: false, attachError: { message: "no such quay" } });
    await harbour.until(() => harbour.events("one").includes(`${failed}no such quay`), "the driver's error");
  }));

test("a volume is force-detached from an unreachable node after six minutes, or immediately if the node is out of service", () =>
  inHarbour(6, async (harbour) => {
    const { client, clock } = harbour.cluster;
    await harbour.build();
    const lose = async (node: string, taints: { key: string; effect: string }[]) => {
      await harbour.inUse(node, [name]);
      const found = editable(await harbour.do(client.get(nodeKind, { name: node })));
      const conditions = [{ type: "Ready", status: "Unknown" }];
      const silent = await harbour.do(
        client.updateStatus(nodeKind, { ...found, status: { ...found.status, conditions } }),
      );
      await harbour.do(client.update(nodeKind, editable({ ...silent, spec: { ...silent.spec, taints } })));
    };
    await harbour.pod("one", "east");
    await harbour.attached("east", { attached: true });
    await lose("east", []);
    await harbour.remove("one");
    await clock.advance(350_000);
    expect(harbour.attachments()).toEqual(["east"]);
    await harbour.until(() => harbour.attachments().length === 0, "the detachment", 20_000);

    await harbour.pod("two", "west");
    await harbour.attached("west", { attached: true });
    await lose("west", [{ key: "node.kubernetes.io/out-of-service", effect: "NoExecute" }]);
    await harbour.remove("two");
    await harbour.until(() => harbour.attachments().length === 0, "the detachment", 2000);
  }));
