import { describe, expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const env = [
  { name: "COLOUR", value: "blue" },
  { name: "KEY", valueFrom: { secretKeyRef: { name: "login", key: "key" } } },
];
const resources = { limits: { cpu: "1", memory: "1Gi" }, requests: { cpu: "500m" } };
const deployment = {
  apiVersion: "apps/v1",
  kind: "Deployment",
  metadata: { name: "web", namespace: "default" },
  spec: {
    template: {
      spec: {
        containers: [
          { name: "nginx", image: "nginx", env, resources },
          { name: "log", image: "busybox" },
        ],
      },
    },
  },
};
const respond: Responder = ({ path }) => {
  if (path.includes("/deployments/web")) return deployment;
  if (path.endsWith("/configmaps/settings")) return { data: { "ship.name": "Ann", size: "2" } };
  return path.includes("/configmaps/") ? { kind: "ConfigMap", metadata: { name: "other" } } : undefined;
};
/** Runs `wherry set`, and returns its output and the containers in its patch. */
async function runSet(...args: string[]) {
  const { out, err, code, requests } = await wherry(["set", ...args], { respond });
  const patch = requests.find(({ method }) => method === "PATCH")?.body;
  const { spec } = (patch ?? {}) as { spec?: { template: { spec: { containers: unknown } } } };
  return { code, output: out + err, containers: spec?.template.spec.containers };
}

describe("set env", () => {
  test("sets and removes variables in the selected containers, and keeps the others", async () => {
    expect(await runSet("env", "deploy/web", "COLOUR=red", "KEY-", "-c", "ngi*")).toEqual({
      code: 0,
      output: "deployment.apps/web env updated\n",
      containers: [
        {
          name: "nginx",
          env: [
            { name: "COLOUR", value: "red" },
            { $patch: "delete", name: "KEY" },
          ],
          "$setElementOrder/env": [{ name: "COLOUR" }],
        },
      ],
    });
    expect((await runSet("env", "deploy/web", "KEY=plain", "-c", "nginx")).containers).toMatchObject([
      { env: [{ name: "KEY", value: "plain", valueFrom: null }] },
    ]);
  });

  test("sends and prints nothing if the value is unchanged", async () => {
    const result = await runSet("env", "deploy/web", "COLOUR=blue", "-c", "nginx");
    expect(result).toEqual({ code: 0, output: "", containers: undefined });
  });

  test("--from adds references to a ConfigMap's keys, with valid variable names", async () => {
    const { output, containers } = await runSet("env", "deploy/web", "--from=cm/settings", "--prefix=MY_", "-c", "log");
    expect(output).toContain("Warning: key ship.name transferred to SHIP_NAME\n");
    expect(containers).toMatchObject([
      {
        name: "log",
        env: [
          { name: "MY_SHIP_NAME", valueFrom: { configMapKeyRef: { name: "settings", key: "ship.name" } } },
          { name: "MY_SIZE", valueFrom: { configMapKeyRef: { name: "settings", key: "size" } } },
        ],
      },
    ]);
  });

  test("--list prints the variables without Secret values", async () => {
    expect((await runSet("env", "deploy/web", "--list")).output).toBe(
      "# Deployment web, container nginx\nCOLOUR=blue\n# KEY from secret login, key key\n# Deployment web, container log\n",
    );
  });

  test("--resolve prints the values, and reports references that it cannot resolve", async () => {
    const envVarFrom = (name: string, valueFrom: object) => ({ name, valueFrom });
    const web = {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name: "web", namespace: "default", labels: { b: "2", a: "1" } },
      spec: {
        containers: [
          {
            name: "nginx",
            resources: { limits: { cpu: "1500m", memory: "64Mi" } },
            env: [
              { name: "PLAIN", value: "x" },
              envVarFrom("SIZE", { configMapKeyRef: { name: "settings", key: "size" } }),
              envVarFrom("SECRET", { secretKeyRef: { name: "login", key: "key" } }),
              envVarFrom("NAME", { fieldRef: { fieldPath: "metadata.name" } }),
              envVarFrom("LABEL", { fieldRef: { fieldPath: "metadata.labels['b']" } }),
              envVarFrom("LABELS", { fieldRef: { fieldPath: "metadata.labels" } }),
              envVarFrom("CPU", { resourceFieldRef: { resource: "limits.cpu", divisor: "0" } }),
              envVarFrom("MEMORY", { resourceFieldRef: { resource: "limits.memory", divisor: "1Mi" } }),
              envVarFrom("NONE", { resourceFieldRef: { resource: "requests.cpu" } }),
              envVarFrom("IP", { fieldRef: { fieldPath: "status.podIP" } }),
              envVarFrom("GONE", { configMapKeyRef: { name: "settings", key: "none" } }),
              envVarFrom("AWAY", { secretKeyRef: { name: "other", key: "key" } }),
            ],
          },
        ],
      },
    };
    const { code, out, err, requests } = await wherry(["set", "env", "pod/web", "--list", "--resolve"], {
      respond: ({ path }) => {
        if (path.endsWith("/pods/web")) return web;
        if (path.endsWith("/secrets/login")) return { data: { key: btoa("swordfish") } };
        return path.endsWith("/configmaps/settings") ? { data: { size: "2" } } : undefined;
      },
    });
    expect(out.split("\n")).toEqual([
      "# Pod web, container nginx",
      "PLAIN=x",
      "SIZE=2",
      "SECRET=swordfish",
      "NAME=web",
      "LABEL=2",
      'LABELS=a="1"',
      'b="2"',
      "CPU=2",
      "MEMORY=64",
      "NONE=0",
      "# IP from field path status.podIP",
      "# GONE from configmap settings, key none",
      "# AWAY from secret other, key key",
      "",
    ]);
    expect(err).toBe(
      'error retrieving reference for AWAY: secrets "other" not found\n' +
        "error retrieving reference for GONE: key none not found in config map settings\n" +
        "error retrieving reference for IP: unsupported fieldPath: status.podIP\n",
    );
    expect([code, requests.length]).toEqual([0, 4]);
  });

  test("rejects invalid arguments and unsupported objects", async () => {
    const errorOf = async (...args: string[]) => (await runSet("env", ...args)).output;
    expect(await errorOf("deploy/web", "A=1", "A-")).toContain("can not both modify and remove");
    expect(await errorOf("deploy/web", "1A=1")).toContain('"1A" is not a valid key name');
    expect(await errorOf("deploy/web")).toContain("at least one environment variable");
    expect(await errorOf("deploy/web", "COLOUR=red", "--overwrite=false")).toBe(
      "error: deployments/web 'COLOUR' already has a value (blue), and --overwrite is false\n",
    );
    expect(await errorOf("cm/other", "A=1")).toContain("does not have a pod template");
  });
});

describe("set resources", () => {
  test("changes the specified requests and limits, and keeps the rest unchanged", async () => {
    expect(await runSet("resources", "deploy/web", "--limits=cpu=2", "-c=nginx")).toEqual({
      code: 0,
      output: "deployment.apps/web resource requirements updated\n",
      containers: [{ name: "nginx", resources: { limits: { cpu: "2" } } }],
    });
  });

  test("rejects invalid quantities and unknown containers", async () => {
    expect((await runSet("resources", "deploy/web")).output).toContain(
      "you must specify an update to requests or limits",
    );
    expect((await runSet("resources", "deploy/web", "--limits=cpu")).output).toContain("expected <resource>=<value>");
    expect((await runSet("resources", "deploy/web", "--limits=cpu=fast")).output).toContain(
      '"fast" is not a valid quantity for cpu',
    );
    expect((await runSet("resources", "deploy/web", "--limits=cpu=1", "-c=db")).output).toContain(
      "unable to find container",
    );
  });
});

describe("autoscale", () => {
  test("creates an autoscaler named after the workload, with percentage or quantity targets", async () => {
    const args = ["autoscale", "deploy", "web", "--min=2", "--max=5", "--cpu=70%", "--memory=200Mi"];
    const { out, requests } = await wherry(args, {
      respond: (request) => (request.method === "POST" ? request.body : respond(request)),
    });
    expect(out).toBe("horizontalpodautoscaler.autoscaling/web autoscaled\n");
    expect(requests.at(-1)?.body).toMatchObject({
      apiVersion: "autoscaling/v2",
      metadata: { name: "web" },
      spec: {
        minReplicas: 2,
        maxReplicas: 5,
        scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "web" },
        metrics: [
          { resource: { name: "cpu", target: { type: "Utilization", averageUtilization: 70 } } },
          { resource: { name: "memory", target: { type: "AverageValue", averageValue: "200Mi" } } },
        ],
      },
    });
  });

  test("rejects invalid bounds and targets, missing objects and kinds that cannot be scaled", async () => {
    const errorOf = async (...args: string[]) => (await wherry(["autoscale", ...args], { respond })).err;
    expect(await errorOf("deploy", "web", "--min=5", "--max=3")).toContain("must be larger or equal to --min=MINPODS");
    expect(await errorOf("deploy", "web", "--max=3", "--cpu=much")).toContain("invalid --cpu much");
    expect(await errorOf("deploy", "no", "--max=3")).toContain('deployments "no" not found');
    expect(await errorOf("cm", "settings", "--max=3")).toContain("cannot autoscale a ConfigMap");
  });
});

test("rollout restart and pause accept only the supported kinds", async () => {
  const statefulSet = { apiVersion: "apps/v1", kind: "StatefulSet", metadata: { name: "db" }, spec: {} };
  const { out, requests } = await wherry(["rollout", "restart", "sts/db"], { respond: () => statefulSet });
  expect(out).toBe("statefulset.apps/db restarted\n");
  expect(JSON.stringify(requests[1]?.body)).toContain("kubectl.kubernetes.io/restartedAt");
  expect(await wherry(["rollout", "restart", "cm/other"], { respond })).toMatchObject({
    code: 1,
    err: 'error: configmaps "other" restarting is not supported\n',
  });
  expect((await wherry(["rollout", "pause", "sts/db"], { respond: () => statefulSet })).err).toBe(
    'error: statefulsets.apps "db" pausing is not supported\n',
  );
});

test("set serviceaccount patches the pod template", async () => {
  const { out, requests } = await wherry(["set", "sa", "deployment/web", "robot"], { respond });
  expect(out).toBe("deployment.apps/web serviceaccount updated\n");
  const spec = { serviceAccountName: "robot", serviceAccount: "robot" };
  expect(requests.at(-1)).toMatchObject({ method: "PATCH", body: { spec: { template: { spec } } } });
  expect((await wherry(["set", "sa", "deployment/web"], { respond })).code).toBe(2);
});

test("set subject adds subjects to a binding without duplicates", async () => {
  const joe = { apiGroup: "rbac.authorization.k8s.io", kind: "User", name: "joe" };
  const binding = {
    apiVersion: "rbac.authorization.k8s.io/v1",
    kind: "RoleBinding",
    metadata: { name: "crew", namespace: "default" },
    subjects: [joe],
  };
  const respondWithBinding: Responder = ({ path }) => (path.includes("/rolebindings/crew") ? binding : undefined);
  const add = (...subjectFlags: string[]) =>
    wherry(["set", "subject", "rolebinding", "crew", ...subjectFlags], { respond: respondWithBinding });
  const { out, requests } = await add("--user=joe", "--serviceaccount=default:robot");
  expect(out).toBe("rolebinding.rbac.authorization.k8s.io/crew subjects updated\n");
  const robot = { kind: "ServiceAccount", name: "robot", namespace: "default" };
  expect(requests.at(-1)?.body).toEqual({ subjects: [joe, robot] });
  expect(await add("--user=joe")).toMatchObject({ code: 0, out: "" });
  expect((await add()).code).toBe(2);
});
