/**
 * Builds test requests ("probes") for the access matrix, a test that sends every API request with every identity. There
 * are probes for every verb of every resource that API discovery lists. Writes are dry runs, so they go through
 * admission without changing anything.
 */
import { type ApiRequest, isSuccess } from "../../api_requests.ts";
import { type AccessCluster, appName, otherLocation, ownLocation, signerName } from "./cluster.ts";

/**
 * The target of a request:
 * - "own": the test identity's namespace or node.
 * - "other": a different namespace or node.
 * - "system": kube-system.
 * - "all": all namespaces.
 */
export const scopes = ["own", "other", "system", "all"] as const;
export type Scope = (typeof scopes)[number];

export interface ResourceProbe {
  /** The resource with its group and subresource, such as "deployments.apps/scale". */
  readonly resource: string;
  readonly scope: Scope;
  readonly verb: string;
  /** Builds the request. Call it just before sending, because an update needs the current object. */
  request(): Promise<ApiRequest>;
}

interface DiscoveredResource {
  readonly name: string;
  readonly kind: string;
  readonly namespaced: boolean;
  readonly verbs: readonly string[];
}

interface StoredObject {
  readonly metadata: { readonly name: string; readonly uid?: string; readonly annotations?: object };
  readonly spec?: { readonly volumeName?: string };
}

interface Target {
  readonly scope: Scope;
  readonly namespace?: string | undefined;
  readonly name: string;
}

const streamingSubresources = ["pods/exec", "pods/attach", "pods/portforward"];
/** A real PKCS#10 CSR. The API server verifies its signature, so the simulator's fake CSRs would be rejected. */
const stubCsr =
  "MIG6MGICAQAwADBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABPgEDfFHq6umtMtBoMe91w2HNKt023XFPoKQH/14D1JYRVrmVuJFTGgmQPI7xvJYUegUvFKpnejmQ+y14SM9v0mgADAKBggqhkjOPQQDAgNIADBFAiEAv0XSEHQGOqCw0XhMwEgLWxnQWUJ4PKnHOJPil5WfzG0CIHstFMbgRVeQzDkCxuRASM5UvPtI93pBTAAayLkjDBOp";

export async function resourceProbes(cluster: AccessCluster): Promise<ResourceProbe[]> {
  const { admin } = cluster;
  const { groups } = await admin.json<{ groups: { versions: { groupVersion: string }[] }[] }>("GET", "/apis");
  const versions = ["v1", ...groups.flatMap(({ versions }) => versions.map(({ groupVersion }) => groupVersion))];
  const probes: ResourceProbe[] = [];
  const seenResources = new Set<string>();
  for (const version of versions) {
    const base = version === "v1" ? "/api/v1" : `/apis/${version}`;
    for (const discovered of (await admin.json<{ resources: DiscoveredResource[] }>("GET", base)).resources) {
      const [plural = "", subresource] = discovered.name.split("/");
      const group = version === "v1" ? "" : `.${version.split("/")[0]}`;
      const resource = `${plural}${group}${subresource === undefined ? "" : `/${subresource}`}`;
      // Probe each resource in only one API version, because authorization does not depend on the version.
      if (seenResources.has(resource)) continue;
      seenResources.add(resource);
      for (const target of await targetsOf(cluster, plural, discovered.namespaced))
        for (const verb of [...discovered.verbs, ...(streamingSubresources.includes(resource) ? ["upgrade"] : [])]) {
          if (target.scope === "all" && verb !== "list" && verb !== "watch") continue;
          const request = () => requestOf(cluster, base, discovered, target, verb);
          probes.push({ resource, scope: target.scope, verb, request });
        }
    }
  }
  return probes;
}

async function targetsOf({ admin }: AccessCluster, plural: string, isNamespaced: boolean): Promise<Target[]> {
  const ownAndOtherTargets = async (
    nameOf: (location: typeof ownLocation) => string | Promise<string>,
    namespace?: string,
  ) => [
    { scope: "own" as const, namespace, name: await nameOf(ownLocation) },
    { scope: "other" as const, namespace, name: await nameOf(otherLocation) },
  ];
  const claimOf = ({ namespace }: typeof ownLocation) =>
    admin.json<StoredObject>("GET", `/api/v1/namespaces/${namespace}/persistentvolumeclaims/${appName}`);
  if (["nodes", "csinodes", "volumeattachments"].includes(plural)) return ownAndOtherTargets(({ node }) => node);
  if (plural === "namespaces") return ownAndOtherTargets(({ namespace }) => namespace);
  if (plural === "persistentvolumes")
    return ownAndOtherTargets(async (location) => (await claimOf(location)).spec?.volumeName ?? "");
  if (!isNamespaced) return [{ scope: "other", name: appName }];
  const name = plural === "secrets" ? await joinTokenSecretName(admin) : appName;
  return [
    { scope: "own", namespace: ownLocation.namespace, name: appName },
    { scope: "other", namespace: otherLocation.namespace, name: appName },
    { scope: "system", namespace: "kube-system", name },
    { scope: "all", name: "" },
  ];
}

async function joinTokenSecretName(admin: AccessCluster["admin"]): Promise<string> {
  const path = "/api/v1/namespaces/kube-system/secrets?fieldSelector=type=bootstrap.kubernetes.io/token";
  return (await admin.json<{ items: StoredObject[] }>("GET", path)).items[0]?.metadata.name ?? "";
}

/**
 * Returns the fields that make a new object of this kind valid, so that admission decides the outcome rather than
 * validation.
 */
function requiredFields(kind: string, base: string, namespace: string | undefined): object {
  const resourceAttributes = { namespace, verb: "get", resource: "pods" };
  const review = (spec: object) => ({ metadata: { namespace }, spec });
  switch (kind) {
    case "TokenReview":
      return review({ token: "none" });
    case "SubjectAccessReview":
    case "LocalSubjectAccessReview":
      return review({ user: appName, resourceAttributes });
    case "SelfSubjectAccessReview":
      return review({ resourceAttributes });
    case "SelfSubjectRulesReview":
      return review({ namespace: ownLocation.namespace });
    case "CertificateSigningRequest":
      return {
        spec: {
          request: btoa("-----BEGIN CERTIFICATE REQUEST-----"),
          signerName: "kubernetes.io/kube-apiserver-client-kubelet",
          usages: ["client auth"],
        },
      };
    case "Event":
      return base === "/api/v1"
        ? {}
        : {
            eventTime: "2026-01-01T00:00:00.000000Z",
            type: "Normal",
            action: "Test",
            reportingController: "example.com/test",
            reportingInstance: appName,
            deprecatedCount: undefined,
            deprecatedSource: undefined,
            deprecatedFirstTimestamp: undefined,
            deprecatedLastTimestamp: undefined,
          };
    default:
      return {};
  }
}

/** Returns the PodCertificateRequest spec that a kubelet would send for the test pod in `namespace`. */
async function podCertificateSpec(admin: AccessCluster["admin"], namespace: string | undefined): Promise<object> {
  const uidOf = async (path: string) => (await admin.json<StoredObject>("GET", `/api/v1/${path}`)).metadata.uid;
  const nodeName = namespace === ownLocation.namespace ? ownLocation.node : otherLocation.node;
  return {
    signerName,
    podName: appName,
    podUID: await uidOf(`namespaces/${namespace}/pods/${appName}`),
    serviceAccountName: appName,
    serviceAccountUID: await uidOf(`namespaces/${namespace}/serviceaccounts/${appName}`),
    nodeName,
    nodeUID: await uidOf(`nodes/${nodeName}`),
    stubPKCS10Request: stubCsr,
  };
}

async function requestOf(
  { admin }: AccessCluster,
  base: string,
  resourceInfo: DiscoveredResource,
  { namespace, name }: Target,
  verb: string,
): Promise<ApiRequest> {
  const [plural = "", subresource] = resourceInfo.name.split("/");
  const collectionPath = `${base}${namespace === undefined ? "" : `/namespaces/${namespace}`}/${plural}`;
  const objectPath = `${collectionPath}/${name}`;
  const path = subresource === undefined ? objectPath : `${objectPath}/${subresource}`;
  const read = async (from: string): Promise<StoredObject | undefined> => {
    const response = await admin.send({ method: "GET", path: from });
    return isSuccess(response) && response.text.startsWith("{") ? JSON.parse(response.text) : undefined;
  };
  const annotations = { probe: "changed" };
  const dryRun = "?dryRun=All";
  switch (verb) {
    case "get":
      return { method: "GET", path };
    case "list":
      return { method: "GET", path: `${collectionPath}?limit=1` };
    case "watch":
      return { method: "GET", path: `${collectionPath}?watch=true` };
    case "upgrade":
      return { method: "POST", path, upgrade: "SPDY/3.1" };
    case "delete":
      return { method: "DELETE", path: path + dryRun };
    case "deletecollection":
      return { method: "DELETE", path: collectionPath + dryRun };
    case "patch":
      return { method: "PATCH", path: path + dryRun, body: { metadata: { annotations } } };
    case "update": {
      const stored = (await read(path)) ?? { metadata: { name } };
      const metadata = { ...stored.metadata, annotations: { ...stored.metadata.annotations, ...annotations } };
      return { method: "PUT", path: path + dryRun, body: { ...stored, metadata } };
    }
    case "create": {
      if (subresource !== undefined) {
        const pod = await read(`/api/v1/namespaces/${namespace}/pods/${appName}`);
        const boundObjectRef = { apiVersion: "v1", kind: "Pod", name: appName, uid: pod?.metadata.uid };
        const spec = subresource === "token" ? { spec: { boundObjectRef } } : {};
        return { method: "POST", path: path + dryRun, body: { metadata: { name }, ...spec } };
      }
      // Copy the existing object, if there is one. The create then fails with 409, but that still proves that the
      // request passed admission.
      const stored = await read(objectPath);
      const body = {
        ...stored,
        metadata: { name, annotations: stored?.metadata.annotations },
        status: undefined,
        ...requiredFields(resourceInfo.kind, base, namespace),
        ...(resourceInfo.kind === "PodCertificateRequest" && { spec: await podCertificateSpec(admin, namespace) }),
      };
      return { method: "POST", path: collectionPath + dryRun, body };
    }
    default:
      throw new Error(`${resourceInfo.name} has the verb ${verb}, for which the access matrix has no request`);
  }
}
