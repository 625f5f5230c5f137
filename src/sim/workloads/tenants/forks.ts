/** Checks that a fork cannot act as production, by inspecting what its node runs and what the proxy is told. */
import { podKind } from "../../../kinds/core/pod.ts";
import { forkAnnotation, forkOfLabel } from "../../../wherry_api/storage/fork.ts";
import type { SimulatedNode } from "../../node.ts";
import { owner } from "./names.ts";

/** The only domain of a tenant whose namespace is a fork. */
export const forkHost = "tenant.example.org";

export const forkMark = {
  labels: { [forkOfLabel]: owner.namespace },
  annotations: { [forkAnnotation]: JSON.stringify({ purpose: "fork", isComplete: true, hosts: [forkHost] }) },
};

/** Describes each way in which the fork `namespace` is not isolated. */
export async function isolationGaps(node: SimulatedNode, namespace: string): Promise<string[]> {
  const { state } = node.proxy;
  const fork = node.forkFirewall.view?.forks.find(({ name }) => name === namespace);
  const pods = (await node.client.list(podKind, { namespace })).items.filter(
    ({ metadata, status }) => status.phase === "Running" && metadata.deletionTimestamp === undefined,
  );
  const isOwn = ({ address }: { readonly address: string }) => fork?.pods.includes(address) === true;
  const routes = (state?.http?.listeners ?? [])
    .flatMap(({ hosts }) => hosts.flatMap(({ name, routes }) => routes.map((route) => ({ ...route, host: name }))))
    .filter(({ key }) => key.includes(`/${namespace}/`));
  return [
    ...pods.flatMap(({ metadata: { name }, spec, status }) => [
      ...(isOwn({ address: status.podIP ?? "" }) ? [] : [`the kernel does not isolate the pod ${name}`]),
      ...(spec.volumes?.some(({ hostPath }) => hostPath) ? [`the pod ${name} mounts a host path`] : []),
    ]),
    ...(fork?.egress.length === 0 ? [] : [`the kernel allows ${JSON.stringify(fork?.egress)}`]),
    ...(state?.listeners ?? [])
      .filter(({ endpoints }) => endpoints.some(isOwn))
      .filter(({ frontend }) => frontend.type !== "clusterIP" || !fork?.clusterIps.includes(frontend.address))
      .map(({ key }) => `the port ${key} is published`),
    ...routes
      .filter(
        ({ host, backends }) => host !== forkHost || backends.some((one) => one.dnsName || !one.endpoints.every(isOwn)),
      )
      .map((route) => `it has the route ${JSON.stringify(route)}`),
    ...(state?.names?.services ?? [])
      .filter((service) => service.namespace === namespace)
      .filter(({ networks = [] }) => networks.some((network) => !network.startsWith(`${namespace}/`)))
      .map(({ name }) => `the Service ${name} is on a shared network`),
  ];
}
