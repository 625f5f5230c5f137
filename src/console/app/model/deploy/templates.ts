/**
 * Example manifests for pre-filling the console's editor when the user creates an object. The functions here are pure.
 */
import type { ServedKind } from "../discovery.ts";
import { yamlOf } from "../manifest.ts";

const name = "example";
const labels = { app: name };
const podSpec = { containers: [{ name, image: "nginx:1.27", ports: [{ containerPort: 80 }] }] };
const workload = { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: podSpec } };
const job = {
  template: {
    spec: { restartPolicy: "Never", containers: [{ name, image: "busybox:1.36", command: ["echo", "hello"] }] },
  },
};
const role = { rules: [{ apiGroups: [""], resources: ["pods"], verbs: ["get", "list", "watch"] }] };
const binding = {
  roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "view" },
  subjects: [{ apiGroup: "rbac.authorization.k8s.io", kind: "User", name }],
};
const backend = { service: { name, port: { number: 80 } } };

/** Each template's fields other than metadata, keyed by "APIVERSION KIND". */
const templates: Readonly<Record<string, object>> = {
  "v1 ConfigMap": { data: { key: "value" } },
  "v1 LimitRange": { spec: { limits: [{ type: "Container", defaultRequest: { cpu: "100m", memory: "128Mi" } }] } },
  "v1 PersistentVolumeClaim": { spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } } },
  "v1 Pod": { spec: podSpec },
  "v1 ResourceQuota": { spec: { hard: { pods: "20" } } },
  "v1 Secret": { stringData: { key: "value" } },
  "v1 Service": { spec: { selector: labels, ports: [{ port: 80, targetPort: 80 }] } },
  "apps/v1 DaemonSet": { spec: workload },
  "apps/v1 Deployment": { spec: { replicas: 1, ...workload } },
  "apps/v1 StatefulSet": { spec: { replicas: 1, serviceName: name, ...workload } },
  "autoscaling/v2 HorizontalPodAutoscaler": {
    spec: { scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name }, minReplicas: 1, maxReplicas: 3 },
  },
  "batch/v1 CronJob": { spec: { schedule: "0 3 * * *", jobTemplate: { spec: job } } },
  "batch/v1 Job": { spec: job },
  "networking.k8s.io/v1 Ingress": {
    spec: { rules: [{ host: "app.example.com", http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }] },
  },
  "networking.k8s.io/v1 NetworkPolicy": {
    spec: { podSelector: { matchLabels: labels }, ingress: [{ from: [{ podSelector: {} }] }] },
  },
  "policy/v1 PodDisruptionBudget": { spec: { maxUnavailable: 1, selector: { matchLabels: labels } } },
  "rbac.authorization.k8s.io/v1 ClusterRole": role,
  "rbac.authorization.k8s.io/v1 ClusterRoleBinding": binding,
  "rbac.authorization.k8s.io/v1 Role": role,
  "rbac.authorization.k8s.io/v1 RoleBinding": binding,
  "scheduling.k8s.io/v1 PriorityClass": { value: 1000 },
};

export const templateKinds = Object.keys(templates);

/**
 * Returns the example YAML for a new object. For a kind without a template, the YAML has only metadata, and the editor
 * lists the required fields.
 */
export function templateOf(
  { groupVersion, kind, isNamespaced }: Pick<ServedKind, "groupVersion" | "kind" | "isNamespaced">,
  namespace: string,
): string {
  const metadata = { name, ...(isNamespaced ? { namespace } : {}) };
  return yamlOf({ apiVersion: groupVersion, kind, metadata, ...templates[`${groupVersion} ${kind}`] });
}
