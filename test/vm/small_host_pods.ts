/** The part "pods" of small_host.ts: a full workload, and a pod that uses up all memory, without swap. */
import { deepEqual, equal, match, ok } from "node:assert/strict";
import { readFileSync } from "node:fs";
import Docker from "dockerode";
import { loadDatabaseImages } from "../e2e/support/database_images.ts";
import { apply, pod, untilOutputMatches } from "./checks/check.ts";
import { installNode, report, until, untilReady } from "./node_on_vm.ts";
import type { VirtualMachine } from "./virtual_machine.ts";

const webPods = 30;

/** The CLI is a large process, so polling uses curl. */
const api = (path: string) =>
  `curl -fsSk -H "Authorization: Bearer $(cat /root/token)" 'https://127.0.0.1:6443${path}'`;
const podPath = (name: string) => `/api/v1/namespaces/default/pods/${name}`;
const sql = (vm: VirtualMachine, query: string) =>
  vm.run(`wherry exec db -- env PGPASSWORD=secret psql -h 127.0.0.1 -U shop -d postgres -Atc "${query}"`);
const daemonPids = (vm: VirtualMachine) =>
  vm.run("systemctl show -p MainPID -p NRestarts wherry docker containerd; pgrep -o postgres");

function untilAllReady(vm: VirtualMachine): Promise<true> {
  const ready = new RegExp(`"readyReplicas":\\s*${webPods}\\b`);
  const path = "/apis/apps/v1/namespaces/default/deployments/web";
  return until("the web pods", async () => ready.test(await vm.run(`sleep 40; ${api(path)}`)));
}

async function deployDatabase(vm: VirtualMachine): Promise<void> {
  const resources = { requests: { storage: "1Gi" } };
  const claim = { metadata: { name: "db" }, spec: { accessModes: ["ReadWriteOnce"], resources } };
  const env = { PGDATA: "/data/pg", POSTGRES_USER: "shop", POSTGRES_PASSWORD: "secret" };
  const spec = {
    securityContext: { runAsUser: 999, runAsGroup: 999, fsGroup: 999 },
    volumes: [{ name: "data", persistentVolumeClaim: { claimName: "db" } }],
  };
  const container = {
    image: "postgres:test",
    command: ["/bin/start-database"],
    env: Object.entries(env).map(([name, value]) => ({ name, value })),
    resources: { requests: { memory: "128Mi" } },
    volumeMounts: [{ name: "data", mountPath: "/data" }],
  };
  await apply(vm, { apiVersion: "v1", kind: "PersistentVolumeClaim", ...claim }, pod("db", spec, container));
}

async function useConsole(vm: VirtualMachine): Promise<void> {
  match(await vm.run(api("/console/")), /<script/);
  for (const path of ["/console/app.js", "/api/v1/pods", "/apis/metrics.k8s.io/v1beta1/pods", "/api/v1/events"])
    ok((await vm.run(api(path))).length > 0, path);
}

async function useUpMemory(vm: VirtualMachine, name: string): Promise<void> {
  const before = await daemonPids(vm);
  // tail buffers a line until its newline, and /dev/zero has none.
  await apply(vm, pod(name, { restartPolicy: "Never" }, { command: ["tail", "/dev/zero"] }));
  await untilOutputMatches(vm, api(podPath(name)), /"phase":\s*"Failed"/);
  equal(await daemonPids(vm), before);
  equal((await sql(vm, "select count(*) from orders")).trim(), "100000");
  const killed = await vm.run("dmesg | sed -n 's/.*Killed process [0-9]* (\\(.*\\)).*/\\1/p' | sort -u");
  // Docker 20.10 does not always report an OOM kill, so check the kernel's log instead of the container's status.
  const isEvicted = /"reason":\s*"Evicted"/.test(await vm.run(api(podPath(name))));
  ok(isEvicted || killed.includes("tail"), `the pod ${name} failed for another reason than memory`);
  const reason = isEvicted ? "evicted" : "killed by the kernel";
  deepEqual(
    killed.split("\n").filter((process) => /wherry|docker|containerd|postgres/.test(process)),
    [],
  );
  const evicted = await vm.run("journalctl -u wherry | grep -c 'evicting a pod' || true");
  await report(vm, `${name}: ${reason}; Wherry, Docker and PostgreSQL survived; evictions so far: ${evicted.trim()}`);
}

export async function checkPods(vm: VirtualMachine): Promise<void> {
  await vm.put("/usr/local/bin/restic", readFileSync("/usr/bin/restic"), "755");
  await loadDatabaseImages(new Docker({ socketPath: await vm.forward("/var/run/docker.sock") }));
  await installNode(vm, {}, { appliesFixes: true });
  match(await vm.run("cat /sys/kernel/mm/transparent_hugepage/enabled"), /\[madvise\]/);
  for (const daemon of ["dockerd", "containerd"])
    match(await vm.run(`cat /proc/$(pgrep -x ${daemon})/environ`), /GOGC=/, daemon);
  await vm.run(`sed -n 's/.*token: "\\?\\([^"]*\\).*/\\1/p' /var/lib/wherry/kubeconfig.yaml >/root/token`);
  await report(vm, "the node is ready");
  await deployDatabase(vm);
  await vm.run(`wherry create deployment web --image=nginx:1.27 --port=80 --replicas=${webPods}`);
  await untilAllReady(vm);
  await until("the database", () => sql(vm, "select 1"));
  await sql(vm, "create table orders as select n, md5(n::text) from generate_series(1, 100000) n");
  await report(vm, `${webPods} nginx pods and PostgreSQL run`);
  await useConsole(vm);
  await report(vm, "the console was used");
  await vm.run("mkdir /backups && WHERRY_BACKUP_PASSPHRASE='correct horse' wherry backup now --volumes --to /backups");
  equal((await vm.run("journalctl -u wherry | grep -c 'evicting a pod' || true")).trim(), "0");
  await report(vm, "a backup with the volume was taken, and no pod was evicted");
  await useUpMemory(vm, "unlimited");

  const reserved = "WHERRY_KUBE_RESERVED=memory=600Mi\nWHERRY_EVICTION_PRESSURE_TRANSITION_PERIOD=0s\n";
  await vm.put("/etc/default/wherry", reserved);
  await vm.run("systemctl restart wherry");
  await untilReady(vm);
  await untilOutputMatches(vm, "systemctl show -p MemoryMax wherry.slice", /=\d{9}$/m);
  await useUpMemory(vm, "unlimited-with-reservation");
  await untilAllReady(vm);
  await report(vm, `${webPods} nginx pods are ready`);
}
