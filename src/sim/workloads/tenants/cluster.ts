/**
 * Starts the cluster for the tenant isolation tests. The cluster has two users. The "owner" runs an application that
 * must stay unaffected. The "tenant" has the `edit` role in a separate namespace that enforces Pod Security.
 */
import { wherryClassName } from "../../../ingress/ingress_classes.ts";
import { AdminApi, type Credential } from "../../api_requests.ts";
import { startThreeServers } from "../../fleet.ts";
import { SimulatedNode } from "../../node.ts";
import type { Simulation } from "../../simulation.ts";
import { ownerTlsSecret, tenantTlsSecret } from "./certificates.ts";
import { forkHost, forkMark } from "./forks.ts";
import { apiVersionOf, collectionPath, owner, type Placeholders, tenantNamespace } from "./names.ts";
import { image } from "./objects.ts";
import type { Plan } from "./plan.ts";

export interface TenantCluster {
  /** The server that runs the applications. */
  readonly node: SimulatedNode;
  readonly servers: readonly SimulatedNode[];
  readonly admin: AdminApi;
  readonly tenantCredential: Credential;
  readonly isTenantFork: boolean;
  /** The owner's names and addresses, which replace placeholders such as `{podIp}` in the tenant's objects. */
  readonly placeholders: Placeholders;
}

interface StoredObject {
  readonly metadata: { readonly uid: string };
  readonly spec: { readonly volumeName?: string; readonly clusterIP?: string };
  readonly status: { readonly podIP?: string; readonly phase?: string; readonly loadBalancer?: object };
}

/** Reads the owner's object of this kind. */
export const readOwnerObject = (admin: AdminApi, kind: string) =>
  admin.json<StoredObject>("GET", `${collectionPath(owner.namespace, kind)}/${owner.name}`);

/** Starts one or three servers. It advances the virtual clock itself. */
export async function startServers(sim: Simulation, { hasThreeServers }: Plan["setup"]): Promise<SimulatedNode[]> {
  if (hasThreeServers) return startThreeServers(sim);
  const node = new SimulatedNode(sim, { name: "n1", address: "192.0.2.1" });
  await sim.clock.complete(
    node.start().then(() => node.server.ready),
    60_000,
    "the server",
  );
  return [node];
}

export async function setUpCluster(
  sim: Simulation,
  servers: readonly SimulatedNode[],
  { isTenantOlder: isTenantInstalledFirst, isTenantFork = false }: Plan["setup"],
): Promise<TenantCluster> {
  const [node, ...otherServers] = servers;
  if (node === undefined) throw new Error("there is no server");
  const admin = new AdminApi(sim.clock, () => node);
  for (const { name } of otherServers)
    await admin.json("PATCH", `/api/v1/nodes/${name}`, {
      metadata: { labels: { "node.kubernetes.io/exclude-from-external-load-balancers": "" } },
      spec: { unschedulable: true },
    });
  const create = (namespace: string, kind: string, object: object) => {
    const body = { apiVersion: apiVersionOf(kind), kind, metadata: { name: owner.name }, ...object };
    return admin.json("POST", collectionPath(namespace, kind), body);
  };
  const labels = { "pod-security.kubernetes.io/enforce": "baseline" };
  for (const metadata of [
    { name: tenantNamespace, labels, ...(isTenantFork && forkMark) },
    { name: owner.namespace, labels },
  ])
    await admin.json("POST", "/api/v1/namespaces", { metadata });
  const credential = await admin.createUserWithRole(tenantNamespace, "edit");
  await create(tenantNamespace, "Role", {
    rules: [{ apiGroups: ["gateway.networking.k8s.io"], resources: ["gateways", "httproutes"], verbs: ["*"] }],
  });
  await create(tenantNamespace, "RoleBinding", {
    roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "Role", name: owner.name },
    subjects: [{ kind: "ServiceAccount", namespace: tenantNamespace, name: "edit" }],
  });

  const install = async (namespace: string, objects: Readonly<Record<string, object>>) => {
    for (const [kind, object] of Object.entries(objects)) await create(namespace, kind, object);
    await admin.waitUntil(`the pod in ${namespace} runs`, async () => {
      const pod = await admin.json<StoredObject>("GET", `${collectionPath(namespace, "Pod")}/${owner.name}`);
      return pod.status.phase === "Running";
    });
    await admin.pause(5000);
  };
  const { Gateway, HTTPRoute, ...common } = application(forkHost, "api.example.org", { port: 9090, nodePort: 30_090 });
  const internalService = { spec: { selector: { app: owner.name }, ports: [{ port: 9090, targetPort: 80 }] } };
  const tenantObjects = isTenantFork ? { ...common, Service: internalService } : { ...common, Gateway, HTTPRoute };
  if (isTenantInstalledFirst) await install(tenantNamespace, tenantObjects);
  await install(owner.namespace, {
    ...application(owner.host, owner.gatewayHost, { port: owner.loadBalancerPort, nodePort: owner.nodePort }),
    NetworkPolicy: {
      spec: { podSelector: {}, ingress: [{ from: [{ podSelector: {} }, { ipBlock: { cidr: "203.0.113.0/24" } }] }] },
    },
  });
  if (!isTenantInstalledFirst) await install(tenantNamespace, tenantObjects);

  const claim = await readOwnerObject(admin, "PersistentVolumeClaim");
  const placeholders = {
    namespace: owner.namespace,
    name: owner.name,
    host: owner.host,
    volume: claim.spec.volumeName ?? "",
    uid: claim.metadata.uid,
    node: node.name,
    nodeIp: node.address,
    clusterIp: (await readOwnerObject(admin, "Service")).spec.clusterIP ?? "",
    podIp: (await readOwnerObject(admin, "Pod")).status.podIP ?? "",
  };
  return { node, servers, admin, tenantCredential: credential, isTenantFork, placeholders };
}

/** Returns the objects of an application, by kind. */
function application(host: string, gatewayHost: string, port: { port: number; nodePort: number }) {
  const { name } = owner;
  const backend = { service: { name, port: { number: port.port } } };
  return {
    PersistentVolumeClaim: { spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } } },
    Pod: {
      metadata: { name, labels: { app: name } },
      spec: {
        containers: [{ name: "main", image, volumeMounts: [{ name: "data", mountPath: "/data" }] }],
        volumes: [{ name: "data", persistentVolumeClaim: { claimName: name } }],
        terminationGracePeriodSeconds: 0,
      },
    },
    Service: { spec: { type: "LoadBalancer", selector: { app: name }, ports: [{ ...port, targetPort: 80 }] } },
    Secret: host === owner.host ? ownerTlsSecret : tenantTlsSecret,
    Ingress: {
      spec: {
        tls: [{ hosts: [host], secretName: name }],
        rules: [{ host, http: { paths: ["/", "/cart"].map((path) => ({ path, pathType: "Prefix", backend })) } }],
      },
    },
    Gateway: {
      spec: {
        gatewayClassName: wherryClassName,
        listeners: [{ name: "main", protocol: "HTTP", port: 80, hostname: gatewayHost }],
      },
    },
    HTTPRoute: { spec: { parentRefs: [{ name }], rules: [{ backendRefs: [{ name, port: port.port }] }] } },
  };
}
