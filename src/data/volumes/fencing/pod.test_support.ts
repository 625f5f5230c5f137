import type { ContainerConfig, SandboxConfig } from "../../../node/container/runtime.ts";

export function sandboxConfigFor(pod: SandboxConfig["pod"], attempt = 0): SandboxConfig {
  const namespaces = { network: "pod", hostPid: false, hostIpc: false, shareProcessNamespace: false } as const;
  return { pod, attempt, hostname: pod.name, ...namespaces, sysctls: {}, labels: {} };
}

export function containerConfigFor(
  pod: SandboxConfig["pod"],
  overrides: Partial<ContainerConfig> = {},
): ContainerConfig {
  return {
    pod,
    name: "main",
    attempt: 0,
    image: "busybox:latest",
    env: [],
    mounts: [],
    stdin: false,
    stdinOnce: false,
    tty: false,
    resources: { oomScoreAdjust: 0 },
    security: {
      privileged: false,
      supplementalGroups: [],
      readOnlyRootFilesystem: false,
      addCapabilities: [],
      dropCapabilities: [],
      noNewPrivileges: false,
      seccompProfile: "default",
      seLinuxLabel: [],
    },
    labels: {},
    ...overrides,
  };
}
