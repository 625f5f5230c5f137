/** Asks the nodes to check domains and ports. A node that cannot answer, such as an older one, gives no checks. */

import type { CheckService } from "../../api/check_service.ts";
import { appDates } from "../../apps/model/releases/app_dates.ts";
import type { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { Clock } from "../../env/clock.ts";
import { serviceSelects } from "../../health/diagnosis/routing.ts";
import { VisitorErrors } from "../../health/series/visitor_errors.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import { type Service, serviceKind } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { checkAnnotation, checkOff, checkValueProblem } from "../../kinds/networking/check_annotation.ts";
import { domainChecksTimeoutMs } from "../../proxy/domain_checker.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { imagePortsOf } from "../../wherry_api/deploy/image_ports.ts";
import type { DomainCheck } from "../../wherry_api/networking/checks.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { checkDomainsOperation, checkPortsOperation } from "./operations.ts";
import { collectPathAnswers } from "./path_answers.ts";
import { QuietServices } from "./quiet_services.ts";

export interface ClusterCheckOptions {
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  readonly nodeName: string;
  readonly clock: Clock;
}

/** List options that read from this server's cache, which is recent enough and works without a quorum. */
const cachedRead = { resourceVersion: "0" };
const portsTimeoutMs = 8000;
const maxPortsPerPod = 100;
const maxNodesAsked = 3;

export function clusterChecks({ client, nodeRpc, nodeName, clock }: ClusterCheckOptions): CheckService {
  const visitorErrors = new VisitorErrors({ client, nodeRpc, clock, apps: appDates({ client, clock }) });
  const quiet = new QuietServices({ client, nodeRpc, clock });
  return {
    /** One node sends the requests. Another is asked only if a port is taken, because it may be free there. */
    async domains({ pod, ...given }) {
      const isOfOneApp = pod || (given.isFresh && given.namespace !== undefined);
      const visits = isOfOneApp || given.skipsApps ? undefined : await quiet.visits();
      const query = {
        ...given,
        visits,
        candidate: pod ? await readCandidate(client, given.namespace, pod) : undefined,
      };
      let checks: DomainCheck[] | undefined;
      let answers = 0;
      const readyNodes = await readyNodeNames(client);
      for (const node of new Set([nodeName, ...readyNodes])) {
        const { items } = await nodeRpc
          .call(node, checkDomainsOperation, query, { timeoutMs: domainChecksTimeoutMs })
          .catch(() => ({ items: undefined }));
        if (items === undefined) continue;
        const byKey = new Map(items.filter((check) => !hasTakenPort(check)).map((check) => [keyOf(check), check]));
        checks = checks?.map((check) => (hasTakenPort(check) && byKey.get(keyOf(check))) || check) ?? items;
        if (!checks.some(hasTakenPort) || ++answers === maxNodesAsked) break;
      }
      if (pod && checks === undefined)
        throw new StatusError(503, "ServiceUnavailable", `no node can check the pod ${pod} now`);
      if (checks === undefined) return [];
      return pod || given.skipsApps ? checks : visitorErrors.addTo(checks, readyNodes, given.namespace);
    },

    pathAnswers: async (query) => collectPathAnswers(nodeRpc, await readyNodeNames(client), query),

    async ports({ namespace, isFresh, namesLostPods, pod: only }) {
      const selection = { ...cachedRead, ...(namespace === undefined ? {} : { namespace }) };
      const [nodes, pods, services] = await Promise.all([
        client.list(nodeKind, cachedRead),
        client.list(podKind, selection),
        client.list(serviceKind, selection),
      ]);
      const servicesByNamespace = Map.groupBy(services.items, ({ metadata }) => metadata.namespace);
      const running = pods.items.filter(
        ({ status, metadata }) =>
          status.phase === "Running" && !metadata.deletionTimestamp && (only ?? metadata.name) === metadata.name,
      );
      const podsByNode = Map.groupBy(running, ({ spec }) => spec.nodeName);
      const lostNodes = nodes.items.flatMap((node) => (isNodeReady(node) ? [] : node.metadata.name));
      const checkNode = async (node: string) => {
        const wanted = (podsByNode.get(node) ?? [])
          .map((pod) => ({
            uid: pod.metadata.uid,
            ports: only ? [0] : portsOf(pod, servicesByNamespace.get(pod.metadata.namespace) ?? []),
          }))
          .filter(({ ports }) => ports.length > 0);
        // A node is marked as not ready only some time after its last heartbeat, so it is asked even without a port.
        const isAsked = wanted.length > 0 || (namesLostPods && pods.items.some(({ spec }) => spec.nodeName === node));
        if (!isAsked || lostNodes.includes(node)) return [];
        const reply = await nodeRpc
          .call(node, checkPortsOperation, { pods: wanted, isFresh }, { timeoutMs: portsTimeoutMs })
          .catch(() => void lostNodes.push(node));
        return reply?.items ?? [];
      };
      const checks = (await Promise.all(nodes.items.map(({ metadata }) => checkNode(metadata.name)))).flat();
      const lost = namesLostPods ? pods.items.filter((pod) => lostNodes.some((node) => mayNeedNode(pod, node))) : [];
      return checks.concat(
        lost.map(({ metadata: { namespace = "", name } }) => ({
          namespace,
          pod: name,
          port: 0,
          result: "nodeLost",
          listening: [],
        })),
      );
    },
  };
}

/** A pod that is missing is selected by no Service. One that does not run has no endpoints: its IP may be reused. */
async function readCandidate(client: Client, namespace: string | undefined, name: string) {
  if (namespace === undefined) return { pod: name, services: [], endpoints: [] };
  const [pod] = (await client.list(podKind, { namespace, fieldSelector: `metadata.name=${name}` })).items;
  const { items } = await client.list(serviceKind, { ...cachedRead, namespace });
  const services = items.filter((service) => pod && serviceSelects(service, pod.metadata.labels));
  const address = pod?.status.phase === "Running" ? pod.status.podIP : undefined;
  const containers = [...(pod?.spec.containers ?? []), ...(pod?.spec.initContainers ?? [])];
  const declared = [...containers.flatMap(({ ports = [] }) => ports), ...(pod ? imagePortsOf(pod) : [])].filter(isTcp);
  const endpoints = services.flatMap(({ metadata, spec: { ports = [] } }) =>
    ports.filter(isTcp).flatMap(({ name: portName, port: servicePort, targetPort: target = servicePort }) => {
      const port = typeof target === "number" ? target : declared.find((one) => one.name === target)?.containerPort;
      if (address === undefined || port === undefined) return [];
      // A route names a Service's port by its number or by its name.
      const keys = [servicePort, portName || []].flat().map((id) => `${namespace}/${metadata.name}:${id}`);
      return keys.map((backendKey) => ({ backendKey, address, port }));
    }),
  );
  const project = pod?.metadata.labels?.[composeProjectLabel];
  const setting = services.flatMap(({ metadata }) => metadata.annotations?.[checkAnnotation] ?? [])[0] ?? "/";
  const path = setting === checkOff || checkValueProblem(setting) ? undefined : setting;
  return { pod: name, project, services: services.map(({ metadata }) => metadata.name), endpoints, path };
}

/** A pod that is not scheduled may be waiting for the node that has its data. */
const mayNeedNode = ({ spec }: Observed<Pod>, node: string) =>
  spec.nodeName
    ? spec.nodeName === node
    : (spec.nodeSelector ?? spec.affinity?.nodeAffinity ?? spec.volumes?.find((one) => one.persistentVolumeClaim)) !==
      undefined;

export const readyNodeNames = async (client: Client): Promise<string[]> =>
  (await client.list(nodeKind, cachedRead)).items.filter(isNodeReady).map(({ metadata }) => metadata.name);

const hasTakenPort = ({ cause, warning }: DomainCheck) => cause === "portTaken" || warning !== undefined;
const keyOf = ({ route, host, path, service }: DomainCheck) => JSON.stringify([route, host, path, service]);
const isTcp = ({ protocol = "TCP" }: { readonly protocol?: string | undefined }) => protocol === "TCP";

/** The TCP ports that something expects the pod to listen on. */
function portsOf(pod: Observed<Pod>, services: readonly Observed<Service>[]): number[] {
  const { metadata, spec } = pod;
  const containers = [...spec.containers, ...(spec.initContainers ?? [])];
  const declared = containers.flatMap(({ ports = [] }) => ports).filter(isTcp);
  const targeted = services
    .filter((service) => serviceSelects(service, metadata.labels))
    .flatMap(({ spec: { ports = [] } }) => ports.filter(isTcp).map(({ targetPort, port }) => targetPort ?? port));
  const probed = containers
    .flatMap(({ startupProbe, readinessProbe, livenessProbe }) => [startupProbe, readinessProbe, livenessProbe])
    .flatMap((probe) => (probe?.tcpSocket ?? probe?.httpGet ?? probe?.grpc)?.port ?? []);
  const published = declared.filter(({ hostPort }) => hostPort).map(({ containerPort }) => containerPort);
  const named = [...declared, ...imagePortsOf(pod)];
  const numbers = [...probed, ...published, ...targeted].flatMap((port) =>
    typeof port === "number" ? port : (named.find(({ name }) => name === port)?.containerPort ?? []),
  );
  return [...new Set(numbers)].slice(0, maxPortsPerPod);
}
