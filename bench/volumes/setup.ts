/** Shared helpers of the volume benchmark. */
import { randomUUID } from "node:crypto";
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import { claimSpec } from "../../test/e2e/support/ledger.ts";
import {
  apply,
  poolOf,
  until,
  untilProtected,
  type VolumeCluster,
  wherry,
} from "../../test/e2e/support/volume_cluster.ts";
import { type Measurement, median } from "../stats.ts";

export interface Setup {
  readonly cluster: VolumeCluster;
  readonly one: DockerInNamespace;
  readonly two: DockerInNamespace;
  readonly runs: number;
  readonly seconds: number;
  readonly restSeconds: number;
  readonly megabytes: number;
  readonly files: number;
  report(title: string, results: readonly Measurement[]): void;
}

/** Starts a pod that does nothing, with a claim of the same name. */
export async function startIdlePod(setup: Setup, name: string, storageClass: string): Promise<void> {
  const { one } = setup;
  const metadata = { name, namespace: "shop" };
  const container = {
    name,
    image: "busybox:1.36",
    command: ["sh", "-c", "trap exit TERM; sleep 86400 & wait"],
    volumeMounts: [{ name, mountPath: "/data" }],
  };
  const volumes = [{ name, persistentVolumeClaim: { claimName: name } }];
  const spec = { containers: [container], volumes };
  await onFirstServer(setup, async () => {
    await apply(one, [
      { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec: claimSpec(storageClass) },
      { apiVersion: "v1", kind: "Pod", metadata, spec },
    ]);
    await wherry(one, `wait -n shop --for=condition=Ready pod/${name} --timeout=200s`);
  });
}

/** Cordons the second server during `work`, so that new pods run on the first and new volumes have no standby. */
export async function onFirstServer<T>({ one, two }: Setup, work: () => Promise<T>): Promise<T> {
  await wherry(one, `cordon ${two.name}`);
  const result = await work();
  await wherry(one, `uncordon ${two.name}`);
  return result;
}

/** Deletes all workloads and volumes. */
export async function clear({ one }: Setup): Promise<void> {
  await wherry(one, "delete statefulsets,pods,pvc --all -n shop");
  await until("the volumes to be deleted", async () => (await wherry(one, "get pv -o name")) === "");
}

export const medianRatio = (values: readonly number[], baselines: readonly number[]) =>
  median(values.map((value, run) => value / (baselines[run] ?? Number.NaN)));

/** Waits until the standby has everything that was written to the claim's volume so far. */
export async function untilCopied({ one, two }: Setup, claim: string): Promise<void> {
  const { name, node } = await untilProtected(one, claim);
  const [holder, standby] = node === one.name ? [one, two] : [two, one];
  const marker = `marker-${randomUUID()}`;
  writeFileSync(join(poolOf(holder), "volumes", name, "data", marker), "");
  const snapshots = join(poolOf(standby), "volumes", name, "snapshots");
  await until("the copy", async () =>
    readdirSync(snapshots).some((each) => existsSync(join(snapshots, each, "data", marker))),
  );
}
