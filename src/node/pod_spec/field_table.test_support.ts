/**
 * A table of how Wherry handles each PodSpec field. fields.test.ts verifies the table. Paths omit list indexes: if a
 * path passes through a list, the value is set in the list's first item. A "leaf" is a field without subfields.
 */
import type { Json } from "../../kinds/schema.ts";

/** Field values, keyed by their dotted path in the PodSpec. */
export type FieldValues = Readonly<Record<string, Json>>;

export type FieldHandling =
  /**
   * The kubelet implements this leaf. The test runs two pods: one with only the `base` fields, and one that also sets
   * the leaf to `value`. The kubelet must treat the two pods differently, and the second pod's container must still
   * start.
   */
  | { readonly kind: "implemented"; readonly path: string; readonly value: Json; readonly base: FieldValues }
  /** The field and its subfields are unsupported: the container does not start, and an event matches `reason`. */
  | {
      readonly kind: "unsupported";
      readonly path: string;
      readonly value: Json;
      readonly reason: RegExp;
      readonly base: FieldValues;
    }
  /**
   * Another component handles the field. `sources` lists that component's files or directories in src/. The test
   * searches them for the name of each leaf, or only for the field's own name if `skipLeaves` is true.
   */
  | {
      readonly kind: "elsewhere";
      readonly path: string;
      readonly sources: readonly string[];
      readonly skipLeaves: boolean;
    }
  /** A Windows-only field, which by Kubernetes' definition has no effect on Linux. */
  | { readonly kind: "windows"; readonly path: string };

const implemented = (path: string, value: Json, base: FieldValues = {}): FieldHandling => ({
  kind: "implemented",
  path,
  value,
  base,
});
const unsupported = (path: string, value: Json, reason: RegExp, base: FieldValues = {}): FieldHandling => ({
  kind: "unsupported",
  path,
  value,
  reason,
  base,
});
const handledElsewhere = (path: string, ...sources: string[]): FieldHandling => ({
  kind: "elsewhere",
  path,
  sources,
  skipLeaves: false,
});
const handledElsewhereAsWhole = (path: string, ...sources: string[]): FieldHandling => ({
  kind: "elsewhere",
  path,
  sources,
  skipLeaves: true,
});

/** Creates an "implemented" entry for each leaf in `values`. The field at `path` is first set to `initial`. */
function implementedLeaves(path: string, initial: Json, values: FieldValues, base: FieldValues = {}): FieldHandling[] {
  return Object.entries(values).map(([leaf, value]) =>
    implemented(`${path}.${leaf}`, value, { ...base, [path]: initial }),
  );
}

/** Creates the entries for a reference to a ConfigMap or Secret. The fixtures include objects named "a" and "b". */
function referenceEntries(
  path: string,
  otherFields: FieldValues,
  base: FieldValues,
  nameField = "name",
): FieldHandling[] {
  return [
    implemented(`${path}.${nameField}`, "b", { ...base, [path]: { ...otherFields, [nameField]: "a" } }),
    implemented(`${path}.optional`, true, { ...base, [path]: { ...otherFields, [nameField]: "missing" } }),
  ];
}

function fieldSelectorEntries(path: string, base: FieldValues): FieldHandling[] {
  const selector = { containerName: "limited", resource: "limits.cpu" };
  return [
    ...implementedLeaves(`${path}.fieldRef`, { fieldPath: "metadata.name" }, { fieldPath: "metadata.namespace" }, base),
    handledElsewhere(`${path}.fieldRef.apiVersion`, "kinds/core/pod/defaults.ts"),
    ...implementedLeaves(
      `${path}.resourceFieldRef`,
      selector,
      { containerName: "other", resource: "limits.memory", divisor: "1m" },
      base,
    ),
  ];
}

function actionEntries(path: string, base: FieldValues): FieldHandling[] {
  const request = { port: 80, httpHeaders: [{ name: "A", value: "1" }] };
  const changes = {
    host: "h",
    path: "/p",
    port: 81,
    scheme: "HTTPS",
    "httpHeaders.name": "B",
    "httpHeaders.value": "2",
  };
  return [
    ...implementedLeaves(`${path}.exec`, { command: ["sim", "exit", "0"] }, { command: ["sim", "exit", "1"] }, base),
    ...implementedLeaves(`${path}.httpGet`, request, changes, base),
    ...implementedLeaves(`${path}.tcpSocket`, { port: 80 }, { host: "h", port: 81 }, base),
  ];
}

function probeEntries(path: string, name: string): FieldHandling[] {
  const failing = { exec: { command: ["sim", "exit", "1"] }, periodSeconds: 1 };
  const passing = { exec: { command: ["sim", "exit", "0"] }, periodSeconds: 1 };
  const probePath = `${path}.${name}`;
  const isReadiness = name === "readinessProbe";
  return [
    ...actionEntries(probePath, {}),
    ...implementedLeaves(`${probePath}.grpc`, { port: 80 }, { port: 81, service: "s" }),
    ...implementedLeaves(probePath, passing, { initialDelaySeconds: 3, timeoutSeconds: 5 }),
    ...implementedLeaves(probePath, failing, { periodSeconds: 2 }),
    // Validation allows successThreshold only on readiness probes, and a grace period only on liveness and startup
    // probes.
    ...(isReadiness
      ? [
          ...implementedLeaves(probePath, passing, { successThreshold: 3 }),
          handledElsewhere(`${probePath}.failureThreshold`, "node/probes/prober.ts"),
        ]
      : implementedLeaves(probePath, failing, { failureThreshold: 1, terminationGracePeriodSeconds: 1 })),
    handledElsewhere(
      `${probePath}.${isReadiness ? "terminationGracePeriodSeconds" : "successThreshold"}`,
      "kinds/core/pod",
    ),
  ];
}

/** The entries for the fields that pod and container security contexts have in common. */
function securityContextEntries(path: string): FieldHandling[] {
  return [
    ...implementedLeaves(path, {}, { runAsUser: 1000, runAsGroup: 3000 }),
    unsupported(`${path}.runAsNonRoot`, true, /runAsNonRoot and image will run as root/),
    ...implementedLeaves(`${path}.seLinuxOptions`, {}, { level: "s0:c1", role: "r", type: "t", user: "u" }),
    ...implementedLeaves(
      `${path}.seccompProfile`,
      { type: "Localhost", localhostProfile: "a" },
      { type: "RuntimeDefault", localhostProfile: "b" },
    ),
    // The simulated host has no AppArmor.
    implemented(`${path}.appArmorProfile.type`, "Unconfined"),
    unsupported(`${path}.appArmorProfile.localhostProfile`, "a", /Cannot enforce AppArmor/, {
      [`${path}.appArmorProfile.type`]: "Localhost",
    }),
    ...["gmsaCredentialSpec", "gmsaCredentialSpecName", "hostProcess", "runAsUserName"].map(
      (name): FieldHandling => ({ kind: "windows", path: `${path}.windowsOptions.${name}` }),
    ),
  ];
}

/** The entries for the fields that regular, init and ephemeral containers all have. */
function containerEntries(path: string): FieldHandling[] {
  const variable = { [`${path}.env.name`]: "V" };
  const valueFromPath = `${path}.env.valueFrom`;
  const volumes = ["v", "w"].map((name) => ({ name, emptyDir: {} }));
  const mount = { name: "v", mountPath: "/v" };
  const fileKey = { volumeName: "v", path: "a.env", key: "ONE" };
  const envFiles = { ...variable, volumes, [`${path}.volumeMounts`]: [mount, { name: "w", mountPath: "/w" }] };
  return [
    ...Object.entries({
      args: ["a"],
      command: ["c"],
      image: "nginx",
      imagePullPolicy: "Always",
      stdin: true,
      stdinOnce: true,
      tty: true,
      workingDir: "/w",
      terminationMessagePath: "/m",
      terminationMessagePolicy: "FallbackToLogsOnError",
    }).map(([leaf, value]) =>
      implemented(`${path}.${leaf}`, value, leaf === "imagePullPolicy" ? { [`${path}.image`]: "pulled" } : {}),
    ),
    handledElsewhere(`${path}.name`, "node/container/config.ts"),
    ...implementedLeaves(`${path}.env`, [{ name: "V", value: "1" }], { name: "W", value: "2" }),
    ...fieldSelectorEntries(valueFromPath, variable),
    ...["configMapKeyRef", "secretKeyRef"].flatMap((source) => [
      ...referenceEntries(`${valueFromPath}.${source}`, { key: "one" }, variable),
      ...implementedLeaves(`${valueFromPath}.${source}`, { name: "a", key: "one" }, { key: "two" }, variable),
    ]),
    ...implementedLeaves(
      `${valueFromPath}.fileKeyRef`,
      fileKey,
      { key: "TWO", path: "b.env", volumeName: "w" },
      envFiles,
    ),
    ...implementedLeaves(`${valueFromPath}.fileKeyRef`, { ...fileKey, key: "MISSING" }, { optional: true }, envFiles),
    ...["configMapRef", "secretRef"].flatMap((source) => referenceEntries(`${path}.envFrom.${source}`, {}, {})),
    ...implementedLeaves(`${path}.envFrom`, [{ configMapRef: { name: "a" } }], { prefix: "P_" }),
    ...securityContextEntries(`${path}.securityContext`),
    ...implementedLeaves(
      `${path}.securityContext`,
      {},
      {
        allowPrivilegeEscalation: false,
        privileged: true,
        readOnlyRootFilesystem: true,
        "capabilities.add": ["NET_ADMIN"],
        "capabilities.drop": ["ALL"],
      },
    ),
    unsupported(`${path}.securityContext.procMount`, "Unmasked", /procMount: Unmasked is not supported/),
    ...implementedLeaves(
      `${path}.volumeDevices`,
      [{ name: "v", devicePath: "/d" }],
      { name: "w", devicePath: "/e" },
      { volumes },
    ),
    ...implementedLeaves(
      `${path}.volumeMounts`,
      [mount],
      {
        name: "w",
        mountPath: "/w",
        mountPropagation: "HostToContainer",
        readOnly: true,
        subPath: "s",
        subPathExpr: "s",
      },
      { volumes },
    ),
    ...implementedLeaves(
      `${path}.volumeMounts`,
      [{ ...mount, readOnly: true }],
      { recursiveReadOnly: "Enabled" },
      { volumes },
    ),
  ];
}

/** The entries for the container fields that ephemeral containers may not set. */
function nonEphemeralContainerEntries(path: string): FieldHandling[] {
  const rule = { action: "Restart", exitCodes: { operator: "In", values: [1] } };
  const neverRestart = { [`${path}.restartPolicy`]: "Never" };
  return [
    ...["livenessProbe", "readinessProbe", "startupProbe"].flatMap((name) => probeEntries(path, name)),
    ...["postStart", "preStop"].flatMap((hook) => [
      ...actionEntries(`${path}.lifecycle.${hook}`, {}),
      ...implementedLeaves(`${path}.lifecycle.${hook}.sleep`, { seconds: 0 }, { seconds: 3 }),
    ]),
    implemented(`${path}.lifecycle.stopSignal`, "SIGUSR1"),
    handledElsewhere(`${path}.ports`, "proxy/host_ports.ts", "node/probes/handlers.ts"),
    handledElsewhere(`${path}.resizePolicy`, "node/pod/resize.ts"),
    ...implementedLeaves(`${path}.resources`, {}, { limits: { memory: "64Mi" }, requests: { cpu: "500m" } }),
    unsupported(`${path}.resources.claims`, [{ name: "gpu" }], /resourceClaims \(gpu\)/, {
      resourceClaims: [{ name: "gpu" }],
    }),
    implemented(`${path}.restartPolicy`, "OnFailure", neverRestart),
    ...implementedLeaves(
      `${path}.restartPolicyRules`,
      [rule],
      { "exitCodes.operator": "NotIn", "exitCodes.values": [3] },
      neverRestart,
    ),
    implemented(`${path}.restartPolicyRules.action`, "Restart", {
      ...neverRestart,
      [`${path}.restartPolicyRules.exitCodes`]: { operator: "In", values: [3] },
    }),
  ];
}

const mountedVolume: FieldValues = { "volumes.name": "v", "containers.volumeMounts": [{ name: "v", mountPath: "/v" }] };

function keyProjectionEntries(path: string, nameField = "name"): FieldHandling[] {
  const source = { [nameField]: "a", items: [{ key: "one", path: "f" }] };
  return [
    ...referenceEntries(path, {}, mountedVolume, nameField),
    ...implementedLeaves(path, source, { "items.key": "two", "items.path": "g", "items.mode": 0o400 }, mountedVolume),
  ];
}

function downwardApiEntries(path: string): FieldHandling[] {
  return [
    ...implementedLeaves(
      `${path}.items`,
      [{ path: "f", fieldRef: { fieldPath: "metadata.name" } }],
      { path: "g", mode: 0o400 },
      mountedVolume,
    ),
    ...fieldSelectorEntries(`${path}.items`, { ...mountedVolume, [`${path}.items.path`]: "f" }),
  ];
}

const unsupportedVolumes = `awsElasticBlockStore azureDisk azureFile cephfs cinder fc flexVolume flocker
  gcePersistentDisk gitRepo glusterfs iscsi photonPersistentDisk portworxVolume quobyte rbd scaleIO storageos
  vsphereVolume`.split(/\s+/);

const projectedSources = "volumes.projected.sources";
const volumeEntries: FieldHandling[] = [
  handledElsewhere("volumes.name", "node/volumes/pod_volumes.ts"),
  ...keyProjectionEntries("volumes.configMap"),
  ...keyProjectionEntries("volumes.secret", "secretName"),
  ...keyProjectionEntries(`${projectedSources}.configMap`),
  ...keyProjectionEntries(`${projectedSources}.secret`),
  ...downwardApiEntries("volumes.downwardAPI"),
  ...downwardApiEntries(`${projectedSources}.downwardAPI`),
  ...Object.entries({
    configMap: { name: "a" },
    secret: { secretName: "a" },
    downwardAPI: { items: [{ path: "f", fieldRef: { fieldPath: "metadata.name" } }] },
    projected: { sources: [{ secret: { name: "a" } }] },
  }).flatMap(([source, initial]) =>
    implementedLeaves(`volumes.${source}`, initial, { defaultMode: 0o400 }, mountedVolume),
  ),
  ...implementedLeaves(
    `${projectedSources}.serviceAccountToken`,
    { path: "t" },
    { path: "u", audience: "a", expirationSeconds: 600 },
    mountedVolume,
  ),
  ...["clusterTrustBundle", "podCertificate"].map((name) =>
    handledElsewhere(`${projectedSources}.${name}`, "node/volumes", "kinds/meta/label_selector.ts"),
  ),
  ...implementedLeaves("volumes.emptyDir", {}, { medium: "Memory" }, mountedVolume),
  ...implementedLeaves("volumes.emptyDir", { medium: "Memory" }, { sizeLimit: "1Mi" }, mountedVolume),
  ...implementedLeaves(
    "volumes.image",
    { reference: "pulled" },
    { reference: "nginx", pullPolicy: "Always" },
    mountedVolume,
  ),
  ...implementedLeaves(
    "volumes.hostPath",
    { path: "/srv/new" },
    { path: "/srv/a", type: "FileOrCreate" },
    mountedVolume,
  ),
  ...implementedLeaves(
    "volumes.nfs",
    { server: "s", path: "/" },
    { server: "t", path: "/p", readOnly: true },
    mountedVolume,
  ),
  handledElsewhere("volumes.csi", "node/csi"),
  handledElsewhere("volumes.persistentVolumeClaim", "node/volumes/pod_storage.ts"),
  handledElsewhereAsWhole("volumes.ephemeral.volumeClaimTemplate", "control/storage"),
  ...unsupportedVolumes.map((name) =>
    unsupported(`volumes.${name}`, {}, new RegExp(`type ${name} are not supported`), mountedVolume),
  ),
];

const schedulingSources = [
  "control/scheduler",
  "kinds/core/pod/node_fit.ts",
  "kinds/meta/label_selector.ts",
  "kinds/core/pod/label_keys.ts",
  "control/nodes/taint_eviction.ts",
];
const podLevelEntries: FieldHandling[] = [
  ...Object.entries({
    activeDeadlineSeconds: 3,
    enableServiceLinks: false,
    hostIPC: true,
    hostNetwork: true,
    hostPID: true,
    hostname: "h",
    hostnameOverride: "h",
    "readinessGates.conditionType": "example.com/gate",
    "resources.limits": { memory: "64Mi" },
    restartPolicy: "Never",
    runtimeClassName: "sandboxed",
    shareProcessNamespace: true,
    subdomain: "s",
    terminationGracePeriodSeconds: 1,
  }).map(([path, value]) => implemented(path, value)),
  implemented("setHostnameAsFQDN", true, { subdomain: "s" }),
  implemented("dnsPolicy", "None", { "dnsConfig.nameservers": ["192.0.2.1"] }),
  ...implementedLeaves(
    "dnsConfig",
    { options: [{ name: "a" }] },
    { nameservers: ["192.0.2.1"], searches: ["s"], "options.name": "b", "options.value": "1" },
  ),
  ...implementedLeaves("hostAliases", [{ ip: "192.0.2.1", hostnames: ["a"] }], { ip: "192.0.2.2", hostnames: ["b"] }),
  implemented("serviceAccountName", "other", {
    ...mountedVolume,
    [`${projectedSources}.serviceAccountToken.path`]: "t",
  }),
  ...securityContextEntries("securityContext"),
  ...implementedLeaves(
    "securityContext",
    {},
    { fsGroup: 7, supplementalGroups: [7], supplementalGroupsPolicy: "Strict" },
  ),
  ...implementedLeaves("securityContext.sysctls", [{ name: "net.ipv4.tcp_syncookies", value: "1" }], {
    name: "kernel.shm_rmid_forced",
    value: "0",
  }),
  handledElsewhere("securityContext.fsGroupChangePolicy", "node/volumes/local_storage.ts"),
  handledElsewhere("securityContext.seLinuxChangePolicy", "node/container/start.ts"),
  unsupported("hostUsers", false, /user namespaces/),
  unsupported("os", { name: "windows" }, /OS field doesn't match/),
  unsupported("resourceClaims", [{ name: "gpu" }], /resourceClaims \(gpu\) is not supported/),
  unsupported("resources.claims", [{ name: "gpu" }], /resourceClaims \(gpu\)/, { resourceClaims: [{ name: "gpu" }] }),
  unsupported("workloadRef", { name: "w", podGroup: "g" }, /workloadRef \(w\) is not supported/),
  handledElsewhere("imagePullSecrets", "node/pod/sources.ts"),
  handledElsewhere("automountServiceAccountToken", "api/admission"),
  handledElsewhere("priorityClassName", "api/admission"),
  handledElsewhere("serviceAccount", "kinds/core/pod/defaults.ts"),
  ...["overhead", "resources.requests"].map((path) => handledElsewhere(path, "kinds/core/pod/resources.ts")),
  ...`affinity nodeName nodeSelector preemptionPolicy priority schedulerName tolerations topologySpreadConstraints`
    .split(" ")
    .map((path) => handledElsewhere(path, ...schedulingSources, "api/admission")),
  handledElsewhereAsWhole("schedulingGates", "control/scheduler"),
];

const forbiddenEphemeralFields =
  `lifecycle livenessProbe readinessProbe startupProbe ports resizePolicy resources restartPolicy
  restartPolicyRules`.split(/\s+/);

export const fieldTable: readonly FieldHandling[] = [
  ...podLevelEntries,
  ...volumeEntries,
  ...["containers", "initContainers"].flatMap((path) => [
    ...containerEntries(path),
    ...nonEphemeralContainerEntries(path),
  ]),
  ...containerEntries("ephemeralContainers"),
  implemented("ephemeralContainers.targetContainerName", "other"),
  ...forbiddenEphemeralFields.map((name) =>
    handledElsewhereAsWhole(`ephemeralContainers.${name}`, "kinds/core/pod/container_validation.ts"),
  ),
];
