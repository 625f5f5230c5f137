import { serviceKind } from "../../kinds/core/service.ts";
import type { Kind, KubeObject } from "../../kinds/kind.ts";
import { checkObject } from "../../kinds/machinery/check.ts";
import { isAlreadyExists, isNotFound } from "../../kinds/meta/status_error.ts";
import { ipAddressKind } from "../../kinds/networking/ip_address.ts";
import { type ServiceCIDR, serviceCidrKind } from "../../kinds/networking/service_cidr.ts";
import { systemPriorityClasses } from "../../kinds/scheduling/priority_class.ts";
import { formatIpv4 } from "../../lib/ipv4.ts";
import { isRecord } from "../../lib/record.ts";
import { linkLocalDefaultAnnotation } from "../../wherry_api/networking/link_local.ts";
import type { ApiCore, CoreRequest, Identity } from "../core.ts";
import { serviceAddresses } from "./services/address_range.ts";
import { ipAddressFieldsOf } from "./services/allocator.ts";

export interface SystemObjectOptions {
  readonly serviceCidr: string;
  /** The API servers' addresses, which become the endpoints of the Service `kubernetes`. */
  readonly addresses: readonly string[];
  readonly port: number;
}

const identity: Identity = { name: "system:apiserver", groups: ["system:masters"] };
const namespaces = ["default", "kube-system", "kube-public", "kube-node-lease"];
const coreV1 = { group: "", version: "v1" };

/**
 * Creates the objects that every cluster has: four namespaces, two PriorityClasses, the ServiceCIDR, and the Service
 * `kubernetes`. Also updates that Service's endpoints. Safe to call at every start, and from several servers.
 */
export async function ensureSystemObjects(api: ApiCore, options: SystemObjectOptions): Promise<void> {
  for (const name of namespaces) {
    // A new cluster has no apps of versions before 0.7.0.
    const metadata = name === "kube-system" ? { annotations: { [linkLocalDefaultAnnotation]: "closed" } } : {};
    await ensureObject(api, { ...coreV1, plural: "namespaces" }, undefined, name, { metadata });
  }
  for (const [name, priorityClass] of Object.entries(systemPriorityClasses))
    await ensureObject(
      api,
      { group: "scheduling.k8s.io", version: "v1", plural: "priorityclasses" },
      undefined,
      name,
      priorityClass,
    );
  const { serviceCidr, addresses, port } = options;
  await ensureServiceCidr(api, serviceCidr);
  await ensureIpAddressObjects(api);
  const labels = { component: "apiserver", provider: "kubernetes" };
  await ensureObject(api, { ...coreV1, plural: "services" }, "default", "kubernetes", {
    metadata: { labels },
    spec: {
      type: "ClusterIP",
      clusterIP: formatIpv4(serviceAddresses(serviceCidr).first),
      ports: [{ name: "https", protocol: "TCP", port: 443, targetPort: port }],
    },
  });
  const ports = [{ name: "https", port, protocol: "TCP" }];
  await ensureObject(
    api,
    { ...coreV1, plural: "endpoints" },
    "default",
    "kubernetes",
    {
      metadata: { labels: { "endpointslice.kubernetes.io/skip-mirror": "true" } },
      subsets: [{ addresses: addresses.map((ip) => ({ ip })), ports }],
    },
    /* overwrite */ true,
  );
  await ensureObject(
    api,
    { group: "discovery.k8s.io", version: "v1", plural: "endpointslices" },
    "default",
    "kubernetes",
    {
      metadata: { labels: { "kubernetes.io/service-name": "kubernetes" } },
      addressType: "IPv4",
      endpoints: addresses.map((address) => ({ addresses: [address], conditions: { ready: true } })),
      ports,
    },
    /* overwrite */ true,
  );
}

const networkingV1 = { group: "networking.k8s.io", version: "v1" };

/** Creates the ServiceCIDR `kubernetes`, which reflects --service-cidr. */
async function ensureServiceCidr(api: ApiCore, serviceCidr: string): Promise<void> {
  const resource = { ...networkingV1, plural: "servicecidrs" };
  const target = { identity, resource, name: "kubernetes", query: {} };
  const read = async (): Promise<ServiceCIDR> =>
    checkObject(serviceCidrKind, (await api.call({ ...target, verb: "get" })).object).object;
  await ensureObject(api, resource, undefined, "kubernetes", { spec: { cidrs: [serviceCidr] } });
  const { metadata, status } = await read();
  if (status?.conditions?.some(({ type }) => type === "Ready")) return;
  const ready = {
    type: "Ready",
    status: "True",
    reason: "",
    message: "Kubernetes Service CIDR is ready",
    lastTransitionTime: metadata?.creationTimestamp,
  };
  const body = { status: { conditions: [ready] } };
  await api.call({ ...target, verb: "patch", subresource: "status", patchType: "application/merge-patch+json", body });
}

/** Creates missing IPAddress objects. Versions before 0.6.0 allocated ClusterIPs without them. */
async function ensureIpAddressObjects(api: ApiCore): Promise<void> {
  const list = async <T extends KubeObject>(kind: Kind<T>): Promise<T[]> => {
    const { group, version, plural } = kind;
    const { object } = await api.call({ identity, verb: "list", resource: { group, version, plural }, query: {} });
    return isRecord(object) && Array.isArray(object.items)
      ? object.items.map((item) => checkObject(kind, item).object)
      : [];
  };
  const existingAddresses = new Set((await list(ipAddressKind)).map(({ metadata }) => metadata?.name));
  for (const { metadata = {}, spec } of await list(serviceKind)) {
    const { namespace = "", name = "" } = metadata;
    for (const address of spec?.clusterIPs ?? [])
      if (address !== "None" && !existingAddresses.has(address))
        await ensureObject(
          api,
          { ...networkingV1, plural: "ipaddresses" },
          undefined,
          address,
          ipAddressFieldsOf({ namespace, name }),
        );
  }
}

/** Creates the object if it is missing. If `overwrite` is true, an existing object is overwritten. */
async function ensureObject(
  api: ApiCore,
  resource: CoreRequest["resource"],
  namespace: string | undefined,
  name: string,
  object: { readonly metadata?: object; readonly [field: string]: unknown },
  overwrite = false,
): Promise<void> {
  const body = { ...object, metadata: { ...object.metadata, name } };
  const send = (verb: "get" | "create" | "update") =>
    api.call({
      identity,
      verb,
      resource,
      namespace,
      query: {},
      ...(verb === "create" ? {} : { name }),
      ...(verb === "get" ? {} : { body: structuredClone(body) }),
    });
  try {
    await send(overwrite ? "update" : "get");
    return;
  } catch (error) {
    if (!isNotFound(error)) throw error;
  }
  try {
    await send("create");
  } catch (error) {
    // Ignore AlreadyExists, which means that another server created the object first.
    if (!isAlreadyExists(error)) throw error;
  }
}
