/** Tests that a container's environment, and its pod's status and logs, match those under Kubernetes' kubelet. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { UserShell } from "./support/user_shell.ts";

setDefaultTimeout(400_000);

let host: DockerInNamespace;
let operator: UserShell;

beforeAll(async () => {
  host = await DockerInNamespace.create("wherry-details");
  await host.startDocker();
  await host.importImage("busybox:1.36");
  operator = await UserShell.at(host);
  await operator.startNode();
  await operator.until("kubectl get serviceaccount default", "default");
});
afterAll(() => host?.destroy());

const sleeper = { name: "c", image: "busybox:1.36", command: ["sleep", "3600"] };

async function create(name: string, container: object = {}, spec: object = {}): Promise<void> {
  const podSpec = { terminationGracePeriodSeconds: 0, containers: [{ ...sleeper, ...container }], ...spec };
  const pod = { apiVersion: "v1", kind: "Pod", metadata: { name }, spec: podSpec };
  await operator.run("kubectl create -f -", { input: JSON.stringify(pod) });
}

async function start(name: string, container: object = {}, spec: object = {}): Promise<void> {
  await create(name, container, spec);
  await operator.run(`kubectl wait --for=condition=Ready pod/${name} --timeout=300s`);
}

const inside = async (name: string, script: string) =>
  (await operator.run(`kubectl exec ${name} -c c -- sh -c "$SCRIPT"`, { env: { SCRIPT: script } })).trim();
const field = (name: string, path: string) => `kubectl get pod ${name} -o jsonpath='{${path}}'`;
const whyWaiting = (name: string) => field(name, ".status.containerStatuses[0].state.waiting");

test("with enableServiceLinks off, a pod still gets the API server's variables", async () => {
  await operator.run("kubectl create service clusterip shop --tcp=80");
  await start("unlinked", {}, { enableServiceLinks: false });
  expect(await inside("unlinked", "echo $KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT/$SHOP_PORT")).toBe(
    "10.43.0.1:443/",
  );
});

test("Secrets and tokens are on tmpfs, a memory emptyDir belongs to fsGroup, and the status lists the mounts", async () => {
  await operator.run("kubectl create secret generic key --from-literal=word=ahoy");
  const volumes = [
    { name: "key", secret: { secretName: "key" } },
    { name: "scratch", emptyDir: { medium: "Memory" } },
  ];
  const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }));
  await start("mounts", { volumeMounts }, { volumes, securityContext: { fsGroup: 2000 } });
  const types = "stat -f -c %T /key/word /var/run/secrets/kubernetes.io/serviceaccount/token";
  expect(await inside("mounts", `${types}; stat -c %g /scratch`)).toBe("tmpfs\ntmpfs\n2000");
  const mounted = await operator.run(field("mounts", ".status.containerStatuses[0].volumeMounts[*].mountPath"));
  expect(mounted).toBe("/key /scratch /var/run/secrets/kubernetes.io/serviceaccount");
});

test("a pod has ::1, and port-forward reaches a server that listens only on its 127.0.0.1", async () => {
  await start("local", {
    command: ["sh", "-c", "echo ahoy >/tmp/index.html; exec httpd -f -p 127.0.0.1:8080 -h /tmp"],
  });
  expect(await inside("local", "ip address show lo")).toContain("inet6 ::1/128");
  const forwarding = host.startKubectl("port-forward", "pod/local", "18080:8080");
  try {
    await operator.until("curl -sS http://127.0.0.1:18080/", "ahoy");
  } finally {
    forwarding.kill();
  }
});

test("port-forward arrives from localhost, and still reaches a server that listens only on the pod's IP", async () => {
  const page =
    'mkdir /tmp/w; seq 1000000 >/tmp/w/big; echo ahoy >/tmp/w/index.html; printf "A:127.0.0.1\\nD:*\\n" >/tmp/c';
  const serve = "httpd -p $(hostname -i):8081 -h /tmp/w; exec httpd -f -c /tmp/c -p 0.0.0.0:8080 -h /tmp/w";
  await start("trusting", { command: ["sh", "-c", `${page}; ${serve}`] });
  // Until a server listens on loopback, a connection is refused, and kubectl may then exit.
  await operator.until("kubectl exec trusting -- wget -qO- http://127.0.0.1:8080/", "ahoy");
  const forwarding = host.startKubectl("port-forward", "pod/trusting", "18081:8080", "18082:8081");
  try {
    for (const port of [18081, 18082]) await operator.until(`curl -sS http://127.0.0.1:${port}/`, "ahoy");
    await operator.run('test "$(curl -sS http://127.0.0.1:18081/big | cksum)" = "$(seq 1000000 | cksum)"');
  } finally {
    forwarding.kill();
  }
});

test("a sidecar that is not ready keeps its pod from being ready", async () => {
  const readinessProbe = { exec: { command: ["test", "-e", "/tmp/ready"] }, periodSeconds: 1 };
  await create(
    "sided",
    {},
    { initContainers: [{ ...sleeper, name: "side", restartPolicy: "Always", readinessProbe }] },
  );
  await operator.until(field("sided", ".status.containerStatuses[0].ready"), "true");
  expect(await operator.run(field("sided", '.status.conditions[?(@.type=="Ready")].status'))).toBe("False");
  await operator.run("kubectl exec sided -c side -- touch /tmp/ready");
  await operator.run("kubectl wait --for=condition=Ready pod/sided --timeout=300s");
});

test("during CrashLoopBackOff, logs --previous shows the most recent run", async () => {
  const count = { command: ["sh", "-c", "echo >>/runs/all; wc -l </runs/all; exit 1"] };
  const volumeMounts = [{ name: "runs", mountPath: "/runs" }];
  await create("crashing", { ...count, volumeMounts }, { volumes: [{ name: "runs", emptyDir: {} }] });
  const state = field(
    "crashing",
    ".status.containerStatuses[0].state.waiting.reason} {.status.containerStatuses[0].restartCount",
  );
  // The state is read before and after the logs. If both are equal, the container did not restart in between.
  const seen = await operator.until(
    `echo $(${state}) $(kubectl logs crashing --previous) $(${state})`,
    /^(CrashLoopBackOff [1-9]) \d+ \1$/m,
  );
  const [, restarts, run] = seen.split(" ");
  expect(Number(run)).toBe(Number(restarts) + 1);
  await operator.run("kubectl delete pod crashing");
});

test("an unknown variable in subPathExpr, and security features that the host lacks, are reported as errors", async () => {
  const volumeMounts = [{ name: "data", mountPath: "/data", subPathExpr: "$(NOBODY)" }];
  await create("unknown", { volumeMounts }, { volumes: [{ name: "data", emptyDir: {} }] });
  await operator.until(whyWaiting("unknown"), /missing value for NOBODY.*CreateContainerConfigError/);
  // `procMount: Unmasked` is allowed only in pods with a user namespace.
  const unmasked = { securityContext: { procMount: "Unmasked" } };
  await expect(create("unmasked", unmasked)).rejects.toThrow(/procMount.*hostUsers/);
  await create("unmasked", unmasked, { hostUsers: false });
  await operator.until("kubectl describe pod unmasked", "runtime does not support user namespaces");
  if ((await operator.run("docker info --format {{.SecurityOptions}}")).includes("selinux")) return;
  await create("labelled", { securityContext: { seLinuxOptions: { level: "s0:c1,c2" } } });
  await operator.until("kubectl describe pod labelled", /^(?=.*SELinuxNotApplied)(?=.*Normal +Started)/s);
});

test("seccomp applies only to containers that request it, unless --seccomp-default is set", async () => {
  const filters = async (name: string, container: object = {}) => {
    await start(name, container);
    return Number(await inside(name, "awk '/^Seccomp_filters/ { print $2 }' /proc/1/status"));
  };
  // The host itself may already run under seccomp filters.
  const hostFilters = Number(await operator.run("awk '/^Seccomp_filters/ { print $2 }' /proc/self/status"));
  expect(await filters("free")).toBe(hostFilters);
  const runtimeDefault = { securityContext: { seccompProfile: { type: "RuntimeDefault" } } };
  expect(await filters("asking", runtimeDefault)).toBeGreaterThan(hostFilters);
  await host.stopNode("SIGTERM");
  await operator.startNode(["--seccomp-default"]);
  expect(await filters("confined")).toBeGreaterThan(hostFilters);
});
