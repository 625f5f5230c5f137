/**
 * Builds a test request ("probe") for every registered HTTP route and node operation. The access matrix test
 * (matrix.ts) sends the probes as different identities to check who may use each route.
 */

import { projectRecordName, recordKey, recordLabel } from "../../../apps/model/record/keys.ts";
import { operations } from "../../../registry/operations.ts";
import { type Route, routes } from "../../../registry/routes.ts";
import { settingsOf } from "../../../server/members/join.ts";
import { tunnelProtocol } from "../../../server/tunnel/agent_protocol.ts";
import { version } from "../../../server/version.ts";
import { composeProjectLabel, stoppedKey } from "../../../wherry_api/deploy/compose_label.ts";
import type { ApiRequest } from "../../api_requests.ts";
import { type AccessCluster, appName, otherLocation, ownLocation } from "./cluster.ts";

export interface RouteProbe {
  readonly route: Route;
  /** Distinguishes several requests for one route. */
  readonly variant: string;
  readonly request: ApiRequest;
  /**
   * Setup requests, which the administrator sends so that every identity starts from the same state. Their failures are
   * ignored.
   */
  readonly setup?: readonly ApiRequest[] | undefined;
}

type Variants = Readonly<Record<string, Partial<ApiRequest> & Pick<RouteProbe, "setup"> & { readonly query?: string }>>;

/** The node name that the join requests use. */
const newNode = "new";
const joinCleanupRequests = [`/wherry/v1/members/${newNode}`, `/api/v1/nodes/${newNode}`].map((path) => ({
  method: "DELETE",
  path,
}));

/** Returns the requests that create a minimal Compose project, which the remove, stop and start routes need. */
function projectSetupRequests(namespace: string, isStopped: boolean): ApiRequest[] {
  const path = `/apis/apps/v1/namespaces/${namespace}/deployments`;
  const labels = { [composeProjectLabel]: "project" };
  // If the project is not stopped, its Deployment creates a pod. Keep that pod unscheduled by selecting a label that no
  // node has. An unscheduled pod is deleted at once, so the stop and remove routes do not have to wait for it.
  const nodeSelector = isStopped ? {} : { absent: "true" };
  const containers = [{ name: "main", image: "nginx:1" }];
  const template = { metadata: { labels }, spec: { containers, nodeSelector, terminationGracePeriodSeconds: 0 } };
  const body = {
    metadata: { name: "project", labels, annotations: isStopped ? { [stoppedKey]: "1" } : {} },
    spec: { replicas: isStopped ? 0 : 1, selector: { matchLabels: labels }, template },
  };
  return [
    { method: "DELETE", path: `${path}/project` },
    { method: "POST", path, body },
  ];
}

/** Creates an app that has only its record. */
function recordSetupRequest(namespace: string, name: string): ApiRequest {
  const id = { type: "compose", name, namespace };
  const data = { [recordKey]: JSON.stringify({ version: 1, id, owner: { type: "user" }, objects: [], services: [] }) };
  const metadata = { name: projectRecordName(name), labels: { [recordLabel]: "compose" } };
  return { method: "POST", path: `/api/v1/namespaces/${namespace}/configmaps`, body: { metadata, data } };
}

const pathParameterValues: Readonly<Record<string, string>> = {
  ":file": "app.js",
  ":group": "apps",
  ":version": "v1",
  ":node": otherLocation.node,
};

function pathOf({ path }: Route): string {
  const wildcardValue = path.startsWith("/openapi") ? "api/v1" : "ping";
  return path.replace(/:\w+/g, (name) => pathParameterValues[name] ?? appName).replace("*", wildcardValue);
}

const perNamespace = (variant: (namespace: string) => Variants[string]): Variants => ({
  own: variant(ownLocation.namespace),
  other: variant(otherLocation.namespace),
});

/**
 * Returns the requests to send to a route, by variant name ("" if there is only one). Most routes get a request with no
 * content. A route that validates its input before it checks authorization needs valid input, or the request would
 * never reach that check.
 */
function variantsOf({ server }: AccessCluster, { method, path, listener }: Route): Variants {
  const name = listener === "api" ? path.replace("/wherry/v1/", "") : "";
  const manifest = JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "deployed" } });
  const files = [{ path: "app.yaml", text: manifest }];
  const member = { nodeName: newNode, publicKey: `${"A".repeat(43)}=`, version, peerAddresses: ["192.0.2.9:6444"] };
  const perOperation = (variant: (operation: string) => Variants[string]) =>
    Object.fromEntries(operations.map(({ name }) => [name, variant(name)]));
  switch (name) {
    case "join":
      return {
        server: {
          setup: joinCleanupRequests,
          body: { ...member, clientUrls: ["https://192.0.2.9:6443"], settings: settingsOf(server.config) },
        },
        witness: { setup: joinCleanupRequests, body: { ...member, clientUrls: [], role: "witness" } },
      };
    case "agent/join":
      return { "": { setup: joinCleanupRequests, body: { nodeName: newNode, publicKeyPem: "key", ingress: false } } };
    case "agent/tunnel":
      return { "": { upgrade: tunnelProtocol } };
    case "agent/sync":
      return { "": { body: { ingress: true } } };
    case "agent/images":
      return { "": { body: { images: [] } } };
    case "agent/volumes":
      return perOperation((operation) => ({ body: { nodeName: otherLocation.node, operation, body: {} } }));
    case "nodes/:node/volumes/:operation":
      return perOperation((operation) => ({
        path: `/wherry/v1/nodes/${otherLocation.node}/volumes/${operation}`,
        body: [],
      }));
    case "image":
      return { own: { query: "name=nginx:1" }, other: { query: "name=nginx:2" } };
    case "app-series":
      return perNamespace((namespace) => ({ query: `namespace=${namespace}&fromMs=0&toMs=1` }));
    case "app-findings":
      return perNamespace((namespace) => ({ query: `type=compose&namespace=${namespace}&name=project` }));
    case "path-answers":
    case "timeseries":
    // "course" is the old name of the timeseries route.
    case "course":
      return perNamespace((namespace) => ({ query: `namespace=${namespace}` }));
    case "logs":
    case "history":
    case "memory-ceilings":
      return { ...perNamespace((namespace) => ({ query: `namespace=${namespace}` })), all: {} };
    case "builds/:namespace":
    case "builds/:namespace/context":
    case "builds/:namespace/lookup":
    case "builds/:namespace/files":
      return perNamespace((namespace) => ({ path: path.replace(":namespace", namespace), body: {} }));
    case "deploy/inspect":
      return { "": { body: { files } } };
    case "deploy/preview":
    case "deploy/apply":
      return perNamespace((namespace) => ({
        setup: [{ method: "DELETE", path: `/api/v1/namespaces/${namespace}/configmaps/deployed` }],
        body: { files, namespace },
      }));
    case "deploy/preview-removal":
    case "deploy/remove":
    case "deploy/stop":
    case "deploy/start":
      return perNamespace((namespace) => ({
        setup: projectSetupRequests(namespace, name === "deploy/start"),
        body: { namespace, project: "project" },
      }));
    case "conversions":
      return perNamespace((namespace) => ({
        query: `namespace=${namespace}&id=none`,
        ...(method === "POST" && { body: { namespace, claims: [], needsFailover: false, isDryRun: true } }),
      }));
    case "trash-app":
      return perNamespace((namespace) => ({ body: { namespace, name: "absent", objects: [], records: [] } }));
    case "end-access":
      return perNamespace((namespace) => ({ body: { namespace, apps: ["absent"] } }));
    case "release-backups":
      return perNamespace((namespace) => ({ body: { namespace, objects: [], isFirstPass: false } }));
    case "holds":
      return perNamespace((namespace) => ({
        setup: projectSetupRequests(namespace, true),
        body: { namespace, deployment: "project", services: [] },
      }));
    case "databases/inspect":
    case "databases/catalog":
    case "databases/login":
    case "databases/password":
    case "databases/dump":
    case "databases/import":
    case "databases/swap":
    case "databases/settle":
    case "databases/flush":
      return perNamespace((namespace) => ({ query: `namespace=${namespace}&app=absent&service=db&id=0123456789ab` }));
    case "databases/replicate":
      return perNamespace((namespace) => ({ query: `namespace=${namespace}&pod=absent` }));
    case "files/summary":
    case "files/dismiss":
    case "files/list":
    case "files/read":
    case "files/plan-restore":
    case "files/restore":
      return perNamespace((namespace) => ({
        setup: [recordSetupRequest(namespace, "filed")],
        query: `namespace=${namespace}&app=filed&node=absent&id=0123456789ab&path=/cache`,
      }));
    case "deploy/saved":
      return perNamespace((namespace) => ({
        setup: [{ method: "POST", path: "/wherry/v1/deploy/apply", body: { files, namespace, name: "released" } }],
        body: { namespace, name: "released" },
      }));
    case "deploy/release-log":
    case "deploy/preview-rollback":
    case "deploy/rollback":
      return perNamespace((namespace) => ({
        setup: [{ method: "POST", path: "/wherry/v1/deploy/apply", body: { files, namespace, name: "released" } }],
        body: { id: { type: "manifests", namespace, name: "released" }, number: 1 },
      }));
    case "sources":
    case "template-repositories":
      return method === "GET" ? { "": {} } : { "": { body: { url: "https://git.example/app.git" } } };
    case "sources/:name/commit-status":
      return { "": { body: { token: "token" } } };
    case "sources/:name/approve":
      return { "": { body: { commit: "0123456", hazards: [] } } };
    case "data/trash/undelete":
    case "data/trash/purge":
      return { "": { body: { id: "absent" } } };
    default:
      return { "": {} };
  }
}

export function routeProbes(cluster: AccessCluster): RouteProbe[] {
  return routes.flatMap((route) =>
    Object.entries(variantsOf(cluster, route)).map(([variant, { query, setup, ...changes }]) => {
      const path = pathOf(route) + (query === undefined ? "" : `?${query}`);
      return { route, variant, setup, request: { ...plainRequest(cluster, route, route.method), path, ...changes } };
    }),
  );
}

function plainRequest({ server }: AccessCluster, route: Route, method: string): ApiRequest {
  return {
    method,
    path: pathOf(route),
    ...(method === "GET" || method === "DELETE" ? {} : { body: {} }),
    ...(route.listener === "kubelet" ? { port: server.config.kubeletPort } : {}),
  };
}

/**
 * Returns requests that combine each registered path with the HTTP methods that it does not support. The server must
 * reject all of them.
 */
export function unsupportedMethodRequests(cluster: AccessCluster): ApiRequest[] {
  return [...Map.groupBy(routes, ({ listener, path }) => listener + path).values()].flatMap((routesOfPath) =>
    ["GET", "POST", "PUT", "PATCH", "DELETE"]
      .filter((method) => !routesOfPath.some((route) => route.method === method))
      .flatMap((method) => routesOfPath.slice(0, 1).map((route) => plainRequest(cluster, route, method))),
  );
}
