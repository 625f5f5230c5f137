/** Checks the kernel features that pods use: AppArmor, cgroups v2, NFS and project quotas. */
import { apply, type Check, lanAddress, pod, untilOutputMatches } from "./check.ts";

const mounting = (source: object) =>
  [{ volumes: [{ name: "data", ...source }] }, { volumeMounts: [{ name: "data", mountPath: "/data" }] }] as const;

export const podChecks: readonly Check[] = [
  {
    name: "apparmor",
    description: "a pod is confined by the AppArmor profile that it names",
    async run({ vm }) {
      const profile =
        "profile no-tmp flags=(attach_disconnected) { file, signal, capability, network, deny /tmp/** w, }";
      await vm.run("apparmor_parser --replace", profile);
      const securityContext = { appArmorProfile: { type: "Localhost", localhostProfile: "no-tmp" } };
      await apply(vm, pod("confined", { securityContext }));
      const script = "cat /proc/1/attr/current; touch /tmp/file 2>&1; true";
      await untilOutputMatches(
        vm,
        `wherry exec confined -- sh -c '${script}'`,
        /no-tmp \(enforce\)\n.*Permission denied/,
      );
      await vm.run("wherry delete pod confined --wait=false");
    },
  },
  {
    name: "limits",
    description: "pod-level memory limits are enforced under cgroups v2, and top reports pod usage",
    async run({ vm }) {
      const spec = { restartPolicy: "Never", resources: { limits: { memory: "32Mi" } } };
      const command = ["dd", "if=/dev/zero", "of=/dev/null", "bs=100M", "count=1"];
      await apply(vm, pod("greedy", spec, { command }));
      const reason = "{.status.containerStatuses[0].state.terminated.reason}";
      await untilOutputMatches(vm, `wherry get pod greedy -o jsonpath=${reason}`, /OOMKilled/);
      await untilOutputMatches(vm, "wherry top pods -l app=web", /web-\S+ +\d+m +[1-9]\d*Mi/);
      await vm.run("wherry delete pod greedy --wait=false");
    },
  },
  {
    name: "nfs",
    description: "a pod writes to an NFS volume, which is unmounted when the pod is deleted",
    async run({ vm }) {
      const exported = `exportfs -o rw,no_root_squash,no_subtree_check ${lanAddress(0)}/24:/srv/shared`;
      await vm.run(`mkdir -p /srv/shared && systemctl start nfs-server && ${exported}`);
      await apply(vm, pod("sharing", ...mounting({ nfs: { server: lanAddress(11), path: "/srv/shared" } })));
      const writeCommand = "wherry exec sharing -- sh -c 'echo ahoy >/data/word; grep /data /proc/mounts'";
      await untilOutputMatches(vm, `${writeCommand} && cat /srv/shared/word`, / nfs4? .*\nahoy/);
      await vm.run("wherry delete pod sharing");
      await untilOutputMatches(vm, "grep -c :/srv/shared /proc/mounts; cat /srv/shared/word", /^0\nahoy/);
    },
  },
  {
    name: "quota",
    description: "project quotas enforce a PVC's size, and the PVC can be expanded",
    async run({ vm }) {
      await vm.run("mkfs.ext4 -q -O quota,project /dev/vdb && mkdir /mnt/bounded");
      await vm.run("mount -o prjquota /dev/vdb /mnt/bounded");
      const bounded = {
        ...{ apiVersion: "storage.k8s.io/v1", kind: "StorageClass", metadata: { name: "bounded" } },
        ...{ provisioner: "rancher.io/local-path", volumeBindingMode: "WaitForFirstConsumer" },
        ...{ parameters: { nodePath: "/mnt/bounded" }, allowVolumeExpansion: true },
      };
      const claim = (storage: string) => ({
        ...{ apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "bounded" } },
        spec: { storageClassName: "bounded", accessModes: ["ReadWriteOnce"], resources: { requests: { storage } } },
      });
      const filling = pod("filling", ...mounting({ persistentVolumeClaim: { claimName: "bounded" } }));
      await apply(vm, bounded, claim("4Mi"), filling);
      const fill = "wherry exec filling -- sh -c 'dd if=/dev/zero of=/data/file bs=1M count=8 2>&1; true'";
      await untilOutputMatches(vm, fill, /quota exceeded/);
      await apply(vm, claim("16Mi"));
      await untilOutputMatches(vm, fill, /8\+0 records out/);
      await vm.run("wherry delete pod/filling pvc/bounded --wait=false");
    },
  },
];
