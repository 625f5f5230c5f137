import { describe, expect, test } from "bun:test";
import { problemsOnCreate } from "../../machinery/validation.test_support.ts";
import { podKind } from "../pod.ts";
import { podTemplateWarnings, podWarnings } from "./warnings.ts";

type Fields = Record<string, unknown>;
const container = (overrides: Fields = {}) => ({ name: "a", image: "nginx", ...overrides });
const podProblems = (overrides: Fields) =>
  problemsOnCreate(podKind, { spec: { containers: [container()], ...overrides } });
const containerProblems = (overrides: Fields) => podProblems({ containers: [container(overrides)] });
const containerPath = "spec.containers[0]";

test("a valid pod that uses many fields is accepted", () => {
  const probe = { httpGet: { path: "/", port: "http" }, initialDelaySeconds: 5 };
  expect(
    podProblems({
      initContainers: [
        { name: "init", image: "x" },
        { name: "sidecar", image: "x", restartPolicy: "Always", livenessProbe: { exec: { command: ["true"] } } },
      ],
      containers: [
        container({
          command: ["sh"],
          ports: [
            { name: "http", containerPort: 80 },
            { containerPort: 53, protocol: "UDP" },
          ],
          env: [
            { name: "A", value: "x" },
            { name: "LABEL", valueFrom: { fieldRef: { fieldPath: "metadata.labels['app']" } } },
            { name: "CPU", valueFrom: { resourceFieldRef: { resource: "limits.cpu", divisor: "1m" } } },
            { name: "C", valueFrom: { configMapKeyRef: { name: "c", key: "k" } } },
            { name: "S", valueFrom: { secretKeyRef: { name: "s", key: "k", optional: true } } },
          ],
          envFrom: [{ prefix: "P_", configMapRef: { name: "c" } }, { secretRef: { name: "s" } }],
          resources: { requests: { cpu: "100m", memory: "64Mi" }, limits: { cpu: "1", memory: "64Mi" } },
          volumeMounts: [
            { name: "v", mountPath: "/v", subPath: "a/b" },
            { name: "c", mountPath: "/c" },
          ],
          livenessProbe: probe,
          readinessProbe: { ...probe, successThreshold: 2 },
          startupProbe: { tcpSocket: { port: 80 } },
          lifecycle: { preStop: { sleep: { seconds: 5 } } },
          securityContext: { runAsUser: 1000, allowPrivilegeEscalation: false },
        }),
      ],
      volumes: [
        { name: "v", emptyDir: { sizeLimit: "1Gi" } },
        { name: "c", projected: { sources: [{ configMap: { name: "c", items: [{ key: "a", path: "b" }] } }] } },
      ],
      nodeSelector: { "kubernetes.io/os": "linux" },
      tolerations: [{ key: "a", operator: "Equal", value: "b", effect: "NoSchedule" }],
      affinity: {
        nodeAffinity: {
          requiredDuringSchedulingIgnoredDuringExecution: {
            nodeSelectorTerms: [{ matchExpressions: [{ key: "zone", operator: "In", values: ["a"] }] }],
          },
        },
      },
      topologySpreadConstraints: [
        {
          maxSkew: 1,
          topologyKey: "zone",
          whenUnsatisfiable: "DoNotSchedule",
          labelSelector: { matchLabels: { a: "b" } },
        },
      ],
      dnsConfig: {
        nameservers: ["10.43.0.10"],
        searches: ["a.example.com."],
        options: [{ name: "ndots", value: "5" }],
      },
      hostAliases: [{ ip: "10.0.0.1", hostnames: ["a.example.com"] }],
      securityContext: { fsGroup: 1, sysctls: [{ name: "net.ipv4.ip_forward", value: "1" }] },
    }),
  ).toEqual([]);
});

describe("a container is rejected for", () => {
  // Each case is [title, container fields, start of the first error, number of errors (default: 1)].
  const cases: [string, Fields, string, number?][] = [
    ["no name", { name: undefined }, `${containerPath}.name: Required value`],
    [
      "a name that is not a DNS label",
      { name: "a.b" },
      `${containerPath}.name: Invalid value: "a.b": must not contain dots`,
    ],
    ["no image", { image: "" }, `${containerPath}.image: Required value`],
    [
      "restart rules without a restart policy",
      { restartPolicyRules: [{ action: "Restart", exitCodes: { operator: "In", values: [42] } }] },
      `${containerPath}.restartPolicy: Required value: must specify restartPolicy when restart rules are used`,
    ],
    [
      "a restart rule without exit codes",
      { restartPolicy: "Never", restartPolicyRules: [{ action: "Restart" }] },
      `${containerPath}.restartPolicyRules[0].exitCodes: Required value: must be specified`,
    ],
    [
      "spaces around the image",
      { image: " x" },
      `${containerPath}.image: Invalid value: " x": must not have leading or trailing whitespace`,
    ],
    [
      "an unknown pull policy",
      { imagePullPolicy: "Sometimes" },
      `${containerPath}.imagePullPolicy: Unsupported value: "Sometimes": supported values: "Always", "IfNotPresent", "Never"`,
    ],
    ["a missing containerPort", { ports: [{}] }, `${containerPath}.ports[0].containerPort: Required value`],
    [
      "a port beyond 65535",
      { ports: [{ containerPort: 70000 }] },
      `${containerPath}.ports[0].containerPort: Invalid value: 70000: must be between 1 and 65535, inclusive`,
    ],
    [
      "an unknown protocol",
      { ports: [{ containerPort: 80, protocol: "tcp" }] },
      `${containerPath}.ports[0].protocol: Unsupported value: "tcp": supported values: "SCTP", "TCP", "UDP"`,
    ],
    [
      "duplicate port names",
      {
        ports: [
          { name: "http", containerPort: 80 },
          { name: "http", containerPort: 81 },
        ],
      },
      `${containerPath}.ports[1].name: Duplicate value: "http"`,
    ],
    [
      "an invalid port name",
      { ports: [{ name: "80", containerPort: 80 }] },
      `${containerPath}.ports[0].name: Invalid value: "80": must contain at least one letter (a-z)`,
    ],
    [
      "a duplicate host port",
      {
        ports: [
          { containerPort: 80, hostPort: 80 },
          { containerPort: 81, hostPort: 80 },
        ],
      },
      `${containerPath}.ports[1].hostPort: Duplicate value: "TCP//80"`,
    ],
    ["a variable without a name", { env: [{ value: "x" }] }, `${containerPath}.env[0].name: Required value`],
    [
      "a variable with an equals sign",
      { env: [{ name: "A=B" }] },
      `${containerPath}.env[0].name: Invalid value: "A=B": a valid environment variable name must consist only of printable ASCII characters other than '='`,
    ],
    [
      "a variable with a value and a source",
      { env: [{ name: "A", value: "x", valueFrom: { fieldRef: { fieldPath: "metadata.name" } } }] },
      `${containerPath}.env[0].valueFrom: Invalid value: "": may not be specified when \`value\` is not empty`,
    ],
    [
      "a variable from two sources",
      {
        env: [
          { name: "A", valueFrom: { configMapKeyRef: { name: "c", key: "k" }, secretKeyRef: { name: "c", key: "k" } } },
        ],
      },
      `${containerPath}.env[0].valueFrom: Invalid value: "": may not have more than one field specified at a time`,
    ],
    [
      "a variable from an unsupported field",
      { env: [{ name: "A", valueFrom: { fieldRef: { fieldPath: "spec.foo" } } }] },
      `${containerPath}.env[0].valueFrom.fieldRef.fieldPath: Unsupported value: "spec.foo": supported values: "metadata.name"`,
    ],
    [
      "a variable with an unsupported divisor",
      { env: [{ name: "A", valueFrom: { resourceFieldRef: { resource: "limits.cpu", divisor: "1Mi" } } }] },
      `${containerPath}.env[0].valueFrom.resourceFieldRef.divisor: Invalid value: "limits.cpu": only divisor's values 1m and 1 are supported with the cpu resource`,
    ],
    [
      "a secretKeyRef without a key",
      { env: [{ name: "A", valueFrom: { secretKeyRef: { name: "s" } } }] },
      `${containerPath}.env[0].valueFrom.secretKeyRef.key: Required value`,
    ],
    [
      "an envFrom entry without a source",
      { envFrom: [{}] },
      `${containerPath}.envFrom: Invalid value: "": must specify one of: \`configMapRef\` or \`secretRef\``,
    ],
    [
      "a request beyond its limit",
      { resources: { requests: { cpu: "2" }, limits: { cpu: "1" } } },
      `${containerPath}.resources.requests: Invalid value: "2": must be less than or equal to cpu limit of 1`,
    ],
    [
      "an unknown resource",
      { resources: { limits: { disk: "1" } } },
      `${containerPath}.resources.limits[disk]: Invalid value: "disk": must be a standard resource for containers`,
      // Two errors, because defaulting copies the invalid limit to the request.
      2,
    ],
    [
      "a negative quantity",
      { resources: { limits: { memory: "-1Gi" } } },
      `${containerPath}.resources.limits[memory]: Invalid value: "-1Gi": must be greater than or equal to 0`,
      // Two errors, because defaulting copies the invalid limit to the request.
      2,
    ],
    [
      "a fractional extended resource",
      { resources: { limits: { "example.com/gpu": "500m" } } },
      `${containerPath}.resources.limits[example.com/gpu]: Invalid value: "500m": must be an integer`,
      // Two errors, because defaulting copies the invalid limit to the request.
      2,
    ],
    [
      "an extended resource request without a limit",
      { resources: { requests: { "example.com/gpu": "1" } } },
      `${containerPath}.resources.limits: Required value: Limit must be set for non overcommitable resources`,
    ],
    [
      "a resource named __proto__",
      { resources: { limits: { cpu: "1" }, requests: JSON.parse('{"__proto__":"1"}') } },
      `${containerPath}.resources.requests[__proto__]: Invalid value: "__proto__": name part must consist of`,
      2,
    ],
    [
      "a mount of an undefined volume",
      { volumeMounts: [{ name: "v", mountPath: "/v" }] },
      `${containerPath}.volumeMounts[0].name: Not found: "v"`,
    ],
    [
      "a probe without a handler",
      { livenessProbe: {} },
      `${containerPath}.livenessProbe: Required value: must specify a handler type`,
    ],
    [
      "a probe with two handlers",
      { livenessProbe: { exec: { command: ["a"] }, tcpSocket: { port: 1 } } },
      `${containerPath}.livenessProbe.tcpSocket: Forbidden: may not specify more than 1 handler type`,
    ],
    [
      "a probe without a command",
      { livenessProbe: { exec: {} } },
      `${containerPath}.livenessProbe.exec.command: Required value`,
    ],
    [
      "a probe with an invalid port",
      { livenessProbe: { httpGet: { port: 0 } } },
      `${containerPath}.livenessProbe.httpGet.port: Invalid value: 0: must be between 1 and 65535, inclusive`,
    ],
    [
      "a liveness probe that must succeed twice",
      { livenessProbe: { tcpSocket: { port: 1 }, successThreshold: 2 } },
      `${containerPath}.livenessProbe.successThreshold: Invalid value: 2: must be 1`,
    ],
    [
      "a probe with a negative initial delay",
      { readinessProbe: { tcpSocket: { port: 1 }, initialDelaySeconds: -1 } },
      `${containerPath}.readinessProbe.initialDelaySeconds: Invalid value: -1: must be greater than or equal to 0`,
    ],
    [
      "a readiness probe with a grace period",
      { readinessProbe: { tcpSocket: { port: 1 }, terminationGracePeriodSeconds: 1 } },
      `${containerPath}.readinessProbe.terminationGracePeriodSeconds: Invalid value: 1: must not be set for readinessProbes`,
    ],
    [
      "a sleep hook longer than the grace period",
      { lifecycle: { preStop: { sleep: { seconds: 31 } } } },
      `${containerPath}.lifecycle.preStop.sleep: Invalid value: 31: must be non-negative and less than terminationGracePeriodSeconds (30)`,
    ],
    [
      "a negative runAsUser",
      { securityContext: { runAsUser: -1 } },
      `${containerPath}.securityContext.runAsUser: Invalid value: -1: must be between 0 and 4294967295, inclusive`,
    ],
    [
      "privileged mode with allowPrivilegeEscalation: false",
      { securityContext: { privileged: true, allowPrivilegeEscalation: false } },
      `${containerPath}.securityContext: Invalid value: {"privileged":true,"allowPrivilegeEscalation":false}: cannot set \`allowPrivilegeEscalation\` to false and \`privileged\` to true`,
    ],
  ];
  for (const [title, overrides, text, count = 1] of cases)
    test(title, () => {
      const problems = containerProblems(overrides);
      expect(problems.length).toBe(count);
      expect(problems[0]).toStartWith(text);
    });
});

describe("a pod is rejected for", () => {
  const volumes = (...list: Fields[]) => ({ volumes: list });
  // Each case is [title, pod spec fields, start of the first error, number of errors (default: 1)].
  const cases: [string, Fields, string, number?][] = [
    ["no containers", { containers: [] }, "spec.containers: Required value"],
    [
      "duplicate container names",
      { containers: [container(), container()] },
      'spec.containers[1].name: Duplicate value: "a"',
    ],
    [
      "an init container with a container's name",
      { initContainers: [container()] },
      'spec.initContainers[0].name: Duplicate value: "a"',
    ],
    [
      "an init container with a probe",
      { initContainers: [{ name: "i", image: "x", readinessProbe: { tcpSocket: { port: 1 } } }] },
      "spec.initContainers[0].readinessProbe: Forbidden: may not be set for init containers without restartPolicy=Always",
    ],
    [
      "an ephemeral container on create",
      { ephemeralContainers: [{ name: "e", image: "x" }] },
      "spec.ephemeralContainers: Forbidden: cannot be set on create",
    ],
    [
      "an unknown restart policy",
      { restartPolicy: "always" },
      'spec.restartPolicy: Unsupported value: "always": supported values: "Always", "Never", "OnFailure"',
    ],
    ["an unknown DNS policy", { dnsPolicy: "x" }, 'spec.dnsPolicy: Unsupported value: "x"'],
    [
      "dnsPolicy None without dnsConfig",
      { dnsPolicy: "None" },
      "spec.dnsConfig: Required value: must provide `dnsConfig` when `dnsPolicy` is None",
    ],
    [
      "too many name servers",
      { dnsConfig: { nameservers: ["1.1.1.1", "1.1.1.2", "1.1.1.3", "1.1.1.4"] } },
      "spec.dnsConfig.nameservers: Invalid value",
    ],
    ["an invalid node selector", { nodeSelector: { "a b": "c" } }, 'spec.nodeSelector: Invalid value: "a b"'],
    [
      "a deadline of zero",
      { activeDeadlineSeconds: 0 },
      "spec.activeDeadlineSeconds: Invalid value: 0: must be between 1 and 2147483647, inclusive",
    ],
    ["a host name with dots", { hostname: "a.b" }, 'spec.hostname: Invalid value: "a.b": must not contain dots'],
    ["an invalid service account name", { serviceAccountName: "A" }, 'spec.serviceAccountName: Invalid value: "A"'],
    [
      "a toleration with a value but no key",
      { tolerations: [{ value: "x" }] },
      'spec.tolerations[0].operator: Invalid value: "": operator must be Exists when `key` is empty, which means "match all values and all keys"',
    ],
    [
      "tolerationSeconds without the NoExecute effect",
      { tolerations: [{ key: "a", operator: "Exists", effect: "NoSchedule", tolerationSeconds: 1 }] },
      "spec.tolerations[0].effect: Invalid value: \"NoSchedule\": effect must be 'NoExecute' when `tolerationSeconds` is set",
    ],
    [
      "a pod affinity without a topology key",
      { affinity: { podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ labelSelector: {} }] } } },
      "spec.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey: Required value: can not be empty",
      3,
    ],
    [
      "a preference weight above 100",
      {
        affinity: {
          nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 101, preference: {} }] },
        },
      },
      "spec.affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].weight: Invalid value: 101: must be in the range 1-100",
    ],
    [
      "a maxSkew of zero",
      { topologySpreadConstraints: [{ maxSkew: 0, topologyKey: "zone", whenUnsatisfiable: "ScheduleAnyway" }] },
      "spec.topologySpreadConstraints[0].maxSkew: Invalid value: 0: must be greater than zero",
    ],
    [
      "a host alias with an invalid IP",
      { hostAliases: [{ ip: "x" }] },
      'spec.hostAliases[0].ip: Invalid value: "x": must be a valid IP address',
    ],
    [
      "a network sysctl with hostNetwork",
      { hostNetwork: true, securityContext: { sysctls: [{ name: "net.ipv4.tcp_syncookies", value: "1" }] } },
      "spec.securityContext.sysctls[0].name: Invalid value: \"net.ipv4.tcp_syncookies\": may not be specified when 'hostNetwork' is true",
    ],
    [
      "an unmasked /proc without a user namespace",
      { containers: [container({ securityContext: { procMount: "Unmasked" } })] },
      'spec.containers[0].securityContext.procMount: Invalid value: "Unmasked": `hostUsers` must be false to use `Unmasked`',
    ],
    [
      "an invalid sysctl name",
      { securityContext: { sysctls: [{ name: "A" }] } },
      'spec.securityContext.sysctls[0].name: Invalid value: "A"',
    ],
    [
      "a volume with two sources",
      volumes({ name: "v", emptyDir: {}, hostPath: { path: "/" } }),
      "spec.volumes[0].hostPath: Forbidden: may not specify more than 1 volume type",
    ],
    ["a volume without a name", volumes({ emptyDir: {} }), "spec.volumes[0].name: Required value"],
    ["duplicate volume names", volumes({ name: "v" }, { name: "v" }), 'spec.volumes[1].name: Duplicate value: "v"'],
    [
      "a hostPath that contains '..'",
      volumes({ name: "v", hostPath: { path: "/a/../b" } }),
      "spec.volumes[0].hostPath.path: Invalid value: \"/a/../b\": must not contain '..'",
    ],
    [
      "a secret without a name",
      volumes({ name: "v", secret: {} }),
      "spec.volumes[0].secret.secretName: Required value",
    ],
    [
      "a config map without a name",
      volumes({ name: "v", configMap: {} }),
      "spec.volumes[0].configMap.name: Required value",
    ],
    [
      "an invalid file mode",
      volumes({ name: "v", secret: { secretName: "s", defaultMode: 0o1000 } }),
      "spec.volumes[0].secret.defaultMode: Invalid value: 512: must be a number between 0 and 0777 (octal), both inclusive",
    ],
    [
      "a file outside the volume",
      volumes({ name: "v", secret: { secretName: "s", items: [{ key: "a", path: "/etc/passwd" }] } }),
      'spec.volumes[0].secret.items[0].path: Invalid value: "/etc/passwd": must be a relative path',
    ],
    [
      "a token that expires in under 10 minutes",
      volumes({ name: "v", projected: { sources: [{ serviceAccountToken: { path: "t", expirationSeconds: 60 } }] } }),
      "spec.volumes[0].projected.sources[0].serviceAccountToken.expirationSeconds: Invalid value: 60: may not specify a duration less than 10 minutes",
    ],
    [
      "both hostPID and shareProcessNamespace",
      { hostPID: true, shareProcessNamespace: true },
      "spec.securityContext.shareProcessNamespace: Invalid value: true: ShareProcessNamespace and HostPID cannot both be enabled",
    ],
  ];
  for (const [title, overrides, text, count = 1] of cases)
    test(title, () => {
      const problems = podProblems(overrides);
      expect(problems[0]).toStartWith(text);
      expect(problems.length).toBe(count);
    });
});

test("deprecated and suspicious pod fields produce warnings", () => {
  const env = [{ name: "A" }, { name: "B" }, { name: "A" }, { name: "B", value: "$(B):more" }];
  const ports = [{ containerPort: 80 }, { containerPort: 80 }];
  const resources = { requests: { cpu: "100m", memory: "100m" } };
  const pod = {
    metadata: { annotations: { "scheduler.alpha.kubernetes.io/critical-pod": "", unknown: "" } },
    spec: {
      nodeSelector: { "beta.kubernetes.io/os": "linux", disk: "fast" },
      topologySpreadConstraints: [{ maxSkew: 1, topologyKey: "zone", whenUnsatisfiable: "DoNotSchedule" }],
      imagePullSecrets: [{ name: "a" }, { name: "a" }, {}],
      containers: [{ name: "a", env, ports, resources }],
      volumes: [{ name: "v", gitRepo: { repository: "x" } }],
      terminationGracePeriodSeconds: -1,
    },
  };
  const expected = [
    'spec.nodeSelector[beta.kubernetes.io/os]: deprecated since v1.14; use "kubernetes.io/os" instead',
    "spec.topologySpreadConstraints[0].labelSelector: a null labelSelector results in matching no pod",
    'metadata.annotations[scheduler.alpha.kubernetes.io/critical-pod]: non-functional in v1.16+; use the "priorityClassName" field instead',
    "spec.volumes[0].gitRepo: deprecated in v1.11, and disabled by default in v1.33+",
    'spec.imagePullSecrets[1].name: duplicate name "a"',
    'spec.imagePullSecrets[2].name: invalid empty name ""',
    'spec.containers[0].resources.requests[memory]: fractional byte value "100m" is invalid, must be an integer',
    'spec.containers[0].env[2]: hides previous definition of "A", which may be dropped when using apply',
    "spec.containers[0].ports[1]: duplicate port definition with spec.containers[0].ports[0]",
    "spec.terminationGracePeriodSeconds: must be >= 0; negative values are invalid and will be treated as 1",
  ];
  expect(podWarnings(pod)).toEqual(expected);
  const inTemplate = podTemplateWarnings(pod, "spec.template.").join("\n");
  expect(inTemplate).toBe(expected.join("\n").replace(/(^|with )(spec|metadata)/gm, "$1spec.template.$2"));
});

test("recursiveReadOnly needs a known mode, a read-only mount and no mount propagation", () => {
  const problems = (mount: Fields) =>
    podProblems({
      volumes: [{ name: "v", emptyDir: {} }],
      containers: [container({ volumeMounts: [{ name: "v", mountPath: "/v", ...mount }] })],
    });
  expect(problems({ recursiveReadOnly: "Disabled" })).toEqual([]);
  expect(problems({ readOnly: true, recursiveReadOnly: "Enabled" })).toEqual([]);
  for (const mount of [
    { readOnly: true, recursiveReadOnly: "Yes" },
    { recursiveReadOnly: "Enabled" },
    { readOnly: true, recursiveReadOnly: "IfPossible", mountPropagation: "HostToContainer" },
  ])
    expect(problems(mount)).toEqual([expect.stringContaining(`${containerPath}.volumeMounts[0].recursiveReadOnly`)]);
});

test.each([
  [{ hostnameOverride: "Not_Valid" }, 'Invalid value: "Not_Valid": a lowercase RFC 1123 subdomain'],
  [{ hostnameOverride: `${"a".repeat(63)}.b` }, "Too long: may not be more than 64 bytes"],
  [{ hostnameOverride: "a.b", hostNetwork: true }, "Forbidden: may not be specified when hostNetwork is true"],
  [{ hostnameOverride: "a.b", setHostnameAsFQDN: true }, "Forbidden: may not be specified when setHostnameAsFQDN"],
])("%j is rejected", (fields, message) => {
  expect(podProblems(fields)).toEqual([expect.stringContaining(`spec.hostnameOverride: ${message}`)]);
});
