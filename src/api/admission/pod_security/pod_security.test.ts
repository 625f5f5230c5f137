import { describe, expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "../../registry/cluster.test_support.ts";
import type { CheckedPod } from "./checked_pod.ts";
import { policyOf } from "./policy.ts";
import { type Standard, violationsOf } from "./standards.ts";

const label = (mode: string) => `pod-security.kubernetes.io/${mode}`;
const container = (overrides: object = {}) => ({ name: "a", image: "a", ...overrides });
const hardenedContext = {
  allowPrivilegeEscalation: false,
  capabilities: { drop: ["ALL"] },
  runAsNonRoot: true,
  seccompProfile: { type: "RuntimeDefault" },
};

function violations(standard: Partial<Standard>, spec: object, annotations: Record<string, string> = {}): string[] {
  // Safe cast: in production, the API has already checked the pod against the schema.
  const pod = { annotations, spec: { containers: [container()], ...spec } } as CheckedPod;
  return violationsOf({ level: "baseline", minor: "latest", ...standard }, pod).map(
    ({ reason, detail }) => `${reason} (${detail})`,
  );
}

describe("the baseline forbids", () => {
  const withSecurityContext = (securityContext: object) => ({ containers: [container({ securityContext })] });
  const cases: [object, string][] = [
    [{ hostNetwork: true, hostPID: true }, "host namespaces (hostNetwork=true, hostPID=true)"],
    [
      withSecurityContext({ privileged: true }),
      'privileged (container "a" must not set securityContext.privileged=true)',
    ],
    [
      withSecurityContext({ capabilities: { add: ["CHOWN", "SYS_ADMIN", "NET_ADMIN"] } }),
      'non-default capabilities (container "a" must not include "NET_ADMIN", "SYS_ADMIN" in securityContext.capabilities.add)',
    ],
    [{ volumes: [{ name: "v", hostPath: { path: "/" } }] }, 'hostPath volumes (volume "v")'],
    [
      {
        containers: [
          container({
            ports: [
              { containerPort: 1, hostPort: 80 },
              { containerPort: 2, hostPort: 81 },
            ],
          }),
        ],
      },
      'hostPort (container "a" uses hostPorts 80, 81)',
    ],
    [
      { containers: [container({ livenessProbe: { httpGet: { port: 1, host: "10.0.0.1" } } })] },
      'probe or lifecycle host (container "a" uses probe or lifecycle host "10.0.0.1")',
    ],
    [
      {
        containers: [
          container({
            readinessProbe: { tcpSocket: { port: 1, host: "::1" } },
            lifecycle: { preStop: { httpGet: { port: 1, host: "127.0.0.1" } } },
          }),
        ],
      },
      'probe or lifecycle host (container "a" uses probe or lifecycle hosts "127.0.0.1", "::1")',
    ],
    [
      { securityContext: { appArmorProfile: { type: "Unconfined" } } },
      'forbidden AppArmor profile (pod must not set AppArmor profile type to "Unconfined")',
    ],
    [
      { securityContext: { seLinuxOptions: { type: "spc_t", user: "u" } } },
      'seLinuxOptions (pod set forbidden securityContext.seLinuxOptions: type "spc_t"; user may not be set)',
    ],
    [
      withSecurityContext({ procMount: "Unmasked" }),
      'procMount (container "a" must not set securityContext.procMount to "Unmasked")',
    ],
    [
      withSecurityContext({ seccompProfile: { type: "Unconfined" } }),
      'seccompProfile (container "a" must not set securityContext.seccompProfile.type to "Unconfined")',
    ],
    [{ securityContext: { sysctls: [{ name: "kernel.msgmax", value: "1" }] } }, "forbidden sysctls (kernel.msgmax)"],
    [
      withSecurityContext({ windowsOptions: { hostProcess: true } }),
      'hostProcess (container "a" must not set securityContext.windowsOptions.hostProcess=true)',
    ],
  ];
  for (const [spec, text] of cases) test(text, () => expect(violations({}, spec)).toEqual([text]));
});

describe("the restricted level", () => {
  const level = "restricted";
  test("reports four violations for a container without a securityContext", () => {
    expect(violations({ level }, {})).toEqual([
      'allowPrivilegeEscalation != false (container "a" must set securityContext.allowPrivilegeEscalation=false)',
      'unrestricted capabilities (container "a" must set securityContext.capabilities.drop=["ALL"])',
      'runAsNonRoot != true (pod or container "a" must set securityContext.runAsNonRoot=true)',
      'seccompProfile (pod or container "a" must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")',
    ]);
    expect(violations({ level }, { containers: [container({ securityContext: hardenedContext })] })).toEqual([]);
  });

  test("allows an image volume", () => {
    const spec = {
      containers: [container({ securityContext: hardenedContext })],
      volumes: [{ name: "v", image: { reference: "data:1" } }],
    };
    expect(violations({ level }, spec)).toEqual([]);
  });

  test("reports a hostPath volume only once", () => {
    const spec = {
      containers: [container({ securityContext: hardenedContext })],
      volumes: [{ name: "v", hostPath: { path: "/" } }],
    };
    expect(violations({ level }, spec)).toEqual([
      'restricted volume types (volume "v" uses restricted volume type "hostPath")',
    ]);
  });

  test("forbids an unmasked /proc even in a user namespace, unlike the baseline", () => {
    const containers = [container({ securityContext: { ...hardenedContext, procMount: "Unmasked" } })];
    for (const minor of [34, 35, "latest"] as const)
      for (const hostUsers of [false, true])
        expect(violations({ level, minor }, { hostUsers, containers })).toEqual([
          'procMount (container "a" must not set securityContext.procMount to "Unmasked")',
        ]);
    expect(violations({ level: "baseline" }, { hostUsers: false, containers })).toEqual([]);
  });

  test("allows root in a user namespace since 1.35", () => {
    const rootPodSpec = {
      hostUsers: false,
      containers: [container({ securityContext: { ...hardenedContext, runAsUser: 0 } })],
    };
    expect(violations({ level }, rootPodSpec)).toEqual([]);
    expect(violations({ level, minor: 34 }, rootPodSpec)).toEqual([
      'runAsUser=0 (container "a" must not set runAsUser=0)',
    ]);
  });
});

test("namespace labels define the policy, with warn and audit defaulting to the enforced level", () => {
  const restricted = { level: "restricted", minor: 30 } as const;
  const labels = {
    [label("enforce")]: "restricted",
    [label("enforce-version")]: "v1.30",
    [label("audit")]: "baseline",
  };
  expect(policyOf(labels)).toEqual({
    enforce: restricted,
    warn: restricted,
    audit: { level: "baseline", minor: "latest" },
    errors: [],
  });
  const policyWithInvalidLevel = policyOf({ [label("enforce")]: "strict" });
  expect([policyWithInvalidLevel.enforce.level, policyWithInvalidLevel.warn.level]).toEqual([
    "restricted",
    "privileged",
  ]);
});

describe("in a namespace that enforces a level", () => {
  const pod = (name: string, securityContext?: object) => ({
    metadata: { name },
    spec: { containers: [container(securityContext ? { securityContext } : {})] },
  });
  const setNamespaceLabels = async (cluster: TestCluster, labels: Record<string, string>) => {
    const namespace = await cluster.get("namespaces", "default", { namespace: undefined });
    const metadata = { ...Object(namespace.metadata), labels };
    return cluster.send("update", "namespaces", { name: "default", namespace: undefined }, { ...namespace, metadata });
  };

  test("a violating pod is rejected, but a violating Deployment only gets a warning", async () => {
    const cluster = await TestCluster.started();
    await setNamespaceLabels(cluster, { [label("enforce")]: "baseline" });
    const detail = 'privileged (container "a" must not set securityContext.privileged=true)';
    const privilegedPod = pod("bad", { privileged: true });
    expect((await rejectionOf(cluster.create("pods", privilegedPod))).message).toBe(
      `pods "bad" is forbidden: violates PodSecurity "baseline:latest": ${detail}`,
    );
    const template = { metadata: { labels: { a: "b" } }, spec: privilegedPod.spec };
    const deployment = { metadata: { name: "web" }, spec: { selector: { matchLabels: { a: "b" } }, template } };
    const { warnings } = await cluster.send("create", "deployments", {}, deployment);
    expect(warnings).toEqual([`would violate PodSecurity "baseline:latest": ${detail}`]);
  });

  test("an ephemeral container is also checked", async () => {
    const cluster = await TestCluster.started();
    await setNamespaceLabels(cluster, { [label("enforce")]: "baseline" });
    const created = await cluster.create("pods", pod("web"));
    const ephemeralContainers = [container({ name: "debug", securityContext: { privileged: true } })];
    const podWithDebugContainer = { ...created, spec: { ...Object(created.spec), ephemeralContainers } };
    const error = await rejectionOf(
      cluster.update("pods", "web", podWithDebugContainer, { subresource: "ephemeralcontainers" }),
    );
    expect(error.message).toContain('privileged (container "debug"');
  });

  test("raising the level returns warnings about existing pods, and invalid labels are rejected", async () => {
    const cluster = await TestCluster.started();
    for (const name of ["b", "a", "c"]) await cluster.create("pods", pod(name, { privileged: true }));
    const { warnings } = await setNamespaceLabels(cluster, { [label("enforce")]: "baseline" });
    expect(warnings).toEqual([
      'existing pods in namespace "default" violate the new PodSecurity enforce level "baseline:latest"',
      "a (and 2 other pods): privileged",
    ]);
    const error = await rejectionOf(
      setNamespaceLabels(cluster, { [label("warn")]: "high", [label("warn-version")]: "1.30" }),
    );
    expect([error.code, valueAt(error.details, "causes.1.message")]).toEqual([
      422,
      'Invalid value: "1.30": must be "latest" or "v1.x"',
    ]);
  });
});
