/**
 * Tests the fencing of a replicated volume in a cluster of three servers. The holder is the node with the primary copy.
 * While automatic failover is enabled ("armed"), the holder runs a guard process. The guard freezes the volume's pods
 * if the holder loses contact with the quorum.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { replicaRecordOf, replicatedDriver } from "../../kinds/storage/replicated.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { startThreeServers } from "../fleet.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);

test("a pod is frozen when its node loses quorum, but not when the server stops gracefully", async () => {
  await simulate(3, async (sim) => {
    const { clock } = sim;
    const [holder, second, third] = await startThreeServers(sim);
    if (holder === undefined || second === undefined || third === undefined) throw new Error("a server is missing");
    const complete = <T>(work: Promise<T>) => clock.complete(work, 60_000);
    const isArmed = async () => {
      const [volume] = (await complete(second.client.list(persistentVolumeKind))).items;
      return volume !== undefined && replicaRecordOf(volume)?.armed;
    };
    const untilArmed = async () => {
      for (let tries = 0; tries < 60 && !(await isArmed()); tries++) await clock.advance(500);
      expect(await isArmed()).toBe(true);
    };
    const metadata = { namespace: "default", name: "db" };
    const { client } = holder;
    await complete(
      client.create(storageClassKind, {
        metadata: { name: "failover" },
        provisioner: replicatedDriver,
        volumeBindingMode: "WaitForFirstConsumer",
        parameters: { failoverAfter: "10m" },
      }),
    );
    const preference = { matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: [holder.name] }] };
    const resources = { requests: { storage: "1Gi" } };
    const claim = { metadata, spec: { storageClassName: "failover", accessModes: ["ReadWriteOnce"], resources } };
    await complete(client.create(persistentVolumeClaimKind, claim));
    await complete(
      client.create(podKind, {
        metadata,
        spec: {
          affinity: {
            nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, preference }] },
          },
          containers: [{ name: "db", image: "nginx:1", livenessProbe: { tcpSocket: { port: 80 }, periodSeconds: 1 } }],
          volumes: [{ name: "data", persistentVolumeClaim: { claimName: "db" } }],
        },
      }),
    );
    await clock.runUntil(() => holder.runningContainerIds().length === 1, 60_000, "the pod");
    await untilArmed();
    const containers = holder.runningContainerIds();

    await complete(holder.stop());
    await clock.advance(17_000);
    expect([await isArmed(), holder.guard.isRunning, holder.docker.frozenPods.size]).toEqual([false, false, 0]);
    await complete(holder.start());
    await untilArmed();

    holder.sharedNetwork.network.partition([holder.name], [second.name, third.name]);
    await clock.runUntil(() => holder.docker.frozenPods.size === 1, 15_300, "the freeze");
    await clock.advance(10_000);
    holder.sharedNetwork.network.heal();
    await clock.runUntil(() => holder.docker.frozenPods.size === 0, 20_000, "the thaw");
    await clock.advance(5000);
    expect(holder.runningContainerIds()).toEqual(containers);
  });
});
