/** The objects that the console test displays. */

export const markup = "<img src=x onerror=document.title='taken'><b>bold</b>";
/** A role's name may contain anything except "/" and "%". The API rejects markup in pod names and labels. */
export const markupName = "<img src=x onerror=document.title='taken'>";

const object = (apiVersion: string, kind: string, name: string, rest: object) => ({
  apiVersion,
  kind,
  metadata: { name },
  ...rest,
});

/** Pins the pods to `node`. Tests pass the first server, because they kill it last. */
function workload(kind: string, name: string, node: string, container: object, volumes: readonly object[] = []) {
  const spec = {
    nodeSelector: { "kubernetes.io/hostname": node },
    terminationGracePeriodSeconds: 0,
    containers: [{ name, image: "busybox:1.36", ...container }],
    volumes,
  };
  const template = { metadata: { labels: { app: name }, annotations: { note: markup } }, spec };
  return object("apps/v1", kind, name, { spec: { selector: { matchLabels: { app: name } }, template } });
}

export function consoleObjects(node: string): object[] {
  const web = {
    command: ["sh", "-c", 'echo "$0"; sleep 100000', markup],
    envFrom: [{ configMapRef: { name: "web-settings" } }],
    env: [{ name: "KEY", valueFrom: { secretKeyRef: { name: "web-keys", key: "key" } } }],
    volumeMounts: [{ name: "files", mountPath: "/srv/files" }],
  };
  // The container fails on its first run, and keeps running after the restart.
  const failOnce =
    "if [ -e /tmp/ran ]; then echo second life; sleep 100000; fi; touch /tmp/ran; echo first life; exit 3";
  const backend = { service: { name: "shop", port: { number: 80 } } };
  const colour = { type: "string", description: "What the hull is painted in." };
  const boats = {
    name: "v1",
    served: true,
    storage: true,
    schema: { openAPIV3Schema: { type: "object", properties: { spec: { type: "object", properties: { colour } } } } },
    additionalPrinterColumns: [{ name: "Colour", type: "string", jsonPath: ".spec.colour" }],
  };
  return [
    object("v1", "ConfigMap", "web-settings", { data: { GREETING: markup } }),
    object("v1", "Secret", "web-keys", { stringData: { key: "not for the page" } }),
    object("v1", "PersistentVolumeClaim", "web-files", {
      spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
    }),
    workload("Deployment", "web", node, web, [{ name: "files", persistentVolumeClaim: { claimName: "web-files" } }]),
    workload(
      "Deployment",
      "flaky",
      node,
      { command: ["sh", "-c", failOnce], volumeMounts: [{ name: "tmp", mountPath: "/tmp" }] },
      [{ name: "tmp", emptyDir: {} }],
    ),
    workload("StatefulSet", "shop", node, { image: "nginx:1.27" }),
    workload("StatefulSet", "box", node, { command: ["sleep", "100000"] }),
    object("v1", "Service", "shop", { spec: { selector: { app: "shop" }, ports: [{ port: 80 }] } }),
    object("networking.k8s.io/v1", "Ingress", "shop", {
      spec: { rules: [{ host: "shop.test", http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }] },
    }),
    object("rbac.authorization.k8s.io/v1", "ClusterRole", markupName, {}),
    object("apiextensions.k8s.io/v1", "CustomResourceDefinition", "boats.example.com", {
      spec: { group: "example.com", scope: "Namespaced", names: { plural: "boats", kind: "Boat" }, versions: [boats] },
    }),
  ];
}

export const boat = (name: string, colour: string) => object("example.com/v1", "Boat", name, { spec: { colour } });
