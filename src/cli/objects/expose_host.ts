import {
  ingressOrServiceOutcome,
  ingressOrServiceTimeoutMs,
} from "../../apps/apply/workloads/ingress_service_outcome.ts";
import { awaitOutcome } from "../../apps/apply/workloads/outcome.ts";
import { ignoreForbiddenOrNotFound } from "../../apps/model/record/store.ts";
import { type ApiConnection, query, resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject, readList, readObject } from "../../client/rest/object.ts";
import { sleep } from "../../env/clock.ts";
import { wherryCommand } from "../../health/diagnosis/command_text.ts";
import { lastSeenMs } from "../../health/diagnosis/pod_view.ts";
import { backendsOf } from "../../health/diagnosis/routing.ts";
import { eventKind } from "../../kinds/core/event.ts";
import type { Event } from "../../kinds/core/event_versions.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { forwardsAllPorts } from "../../kinds/core/service/annotations.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { type Ingress, ingressKind } from "../../kinds/networking/ingress.ts";
import { fieldOf, listAt } from "../../lib/record.ts";
import { imagePortsOf } from "../../wherry_api/deploy/image_ports.ts";
import { accessRestrictionTypes } from "../../wherry_api/networking/access_restrictions.ts";
import { withTcpPort } from "../../wherry_api/networking/exposed_service.ts";
import {
  defaultHttpPort,
  hostIngress,
  isProtectedProject,
  type NamedPort,
  serviceBackend,
  tcpPortsOf,
} from "../../wherry_api/networking/host_ingress.ts";
import { httpsRedirectAnnotation } from "../../wherry_api/networking/https_redirect.ts";
import { type TlsMode, tlsAnnotation } from "../../wherry_api/networking/tls_annotation.ts";
import { composeProjectLabel } from "../../wherry_api/storage/image_volumes.ts";
import type { Cli } from "../cli.ts";
import { localNodeName } from "../client/local_node_name.ts";
import { releasePortReservations } from "../compose/port_reservations.ts";
import { UsageError } from "../errors.ts";
import { printChange } from "../output/formats.ts";
import { adviseTrustingCa } from "../output/trust_internal_ca.ts";
import { type CreateFlags, createObject } from "./create.ts";
import { selectorOf } from "./pod_owner.ts";

/** Resolves a bare name such as "web" to the Service of that name if it exists, otherwise to the Deployment. */
export async function resolveExposeTarget(
  api: ApiConnection,
  namespace: string | undefined,
  args: readonly string[],
): Promise<string[]> {
  const [name = ""] = args;
  if (args.length !== 1 || name.includes("/")) return [...args];
  const service = await findObject(api, resourcePath(serviceKind, namespace, name));
  return [service === undefined ? "deployment" : "service", name];
}

export interface ExposeHostFlags extends CreateFlags {
  readonly port?: number | undefined;
  readonly tls?: TlsMode | undefined;
}

/** Chooses the port for an Ingress to route to. Throws UsageError if no port fits or the choice is ambiguous. */
export function chooseHttpPort(
  objectDescription: string,
  ports: readonly NamedPort[],
  requestedPort: number | undefined,
): number {
  const tcp = tcpPortsOf(ports);
  const portList = tcp.map(({ port }) => port).join(", ");
  if (tcp.length === 0) throw new UsageError(`${objectDescription} has no TCP port, so an Ingress cannot route to it`);
  if (requestedPort !== undefined) {
    if (tcp.some(({ port }) => port === requestedPort)) return requestedPort;
    throw new UsageError(`${objectDescription} has no TCP port ${requestedPort}: set --port to one of ${portList}`);
  }
  const found = defaultHttpPort(tcp);
  if (found === undefined)
    throw new UsageError(`${objectDescription} has several ports (${portList}): choose the HTTP port with --port`);
  return found.port;
}

/** Returns the ports exposed by a Compose service's image, as reported by the service's running pods. */
export async function portsOfComposeImage(cli: Cli, object: AnyObject): Promise<{ port: number; protocol: string }[]> {
  const { api, namespace } = await cli.session();
  const selector = selectorOf(object) ?? {};
  if (selector[composeProjectLabel] === undefined) return [];
  const labelSelector = Object.entries(selector)
    .map((pair) => pair.join("="))
    .join(",");
  const pods = await readList(api, podKind, namespace, { labelSelector });
  const numbers = new Set(pods.flatMap(imagePortsOf).map(({ containerPort }) => containerPort));
  return [...numbers].map((port) => ({ port, protocol: "TCP" }));
}

/**
 * Adds the HTTP port to the Service that was generated for a Compose service, because an Ingress can only route to a
 * port that the Service lists. Returns the port.
 */
async function addComposePort(
  cli: Cli,
  service: AnyObject,
  servicePorts: readonly NamedPort[],
  flags: ExposeHostFlags,
) {
  const { api, namespace } = await cli.session();
  const name = service.metadata?.name ?? "";
  const tcp = servicePorts.filter(({ protocol = "TCP" }) => protocol === "TCP");
  const candidatePorts = tcp.length > 0 || flags.port !== undefined ? tcp : await portsOfComposeImage(cli, service);
  if (candidatePorts.length === 0 && flags.port === undefined)
    throw new UsageError(`neither the Service ${name} nor its image lists a TCP port: give the HTTP port with --port`);
  const port = flags.port ?? chooseHttpPort(`Service ${name}`, candidatePorts, undefined);
  if (tcp.some((candidate) => candidate.port === port) || (flags.dryRun ?? "none") !== "none") return port;
  const ports = withTcpPort(servicePorts, port);
  await api.json({
    method: "PATCH",
    path: resourcePath(serviceKind, namespace, name),
    query: query({ fieldManager: "kubectl-expose" }),
    contentType: "application/merge-patch+json",
    body: { metadata: { resourceVersion: service.metadata?.resourceVersion }, spec: { ports } },
  });
  return port;
}

/** Ends this node's reservation of ports 80 and 443 if the Ingress `name` routes the host, so bad input ends none. */
export async function releaseWebPorts(cli: Cli, name: string, host: string, { dryRun = "none" }: ExposeHostFlags) {
  if (dryRun !== "none" || (await localNodeName(cli).catch(() => undefined)) === undefined) return;
  const { api, namespace } = await cli.session();
  const ingress = await readObject(api, ingressKind, namespace, name).catch(() => undefined);
  if (ingress?.spec.rules?.some((rule) => rule.host === host))
    await releasePortReservations(cli, [{ object: { kind: ingressKind.kind } }]);
}

/** Throws if a new host would lead to a Compose project past its password or allow-list. */
export async function refuseUnprotectedHost(cli: Cli, target: AnyObject, host: string): Promise<void> {
  const project = selectorOf(target)?.[composeProjectLabel];
  if (project === undefined) return;
  const { api, namespace } = await cli.session();
  const ingresses = (await readList(api, ingressKind, namespace).catch(ignoreForbiddenOrNotFound)) ?? [];
  if (!isProtectedProject(project, ingresses)) return;
  const command = wherryCommand(["deploy", "--name", project, "--host", `+SERVICE=${host}`], namespace);
  throw new Error(`${host} would not get the password or allow-list of ${project}. Add it to the app: ${command}`);
}

/** Creates an Ingress that routes the host to the Service, and reports the status of its certificate. */
export async function exposeHost(cli: Cli, service: AnyObject, host: string, flags: ExposeHostFlags): Promise<void> {
  const serviceName = service.metadata?.name ?? "";
  const name = await ingressNameFor(cli, serviceName, host);
  // Safe cast: the server has validated the Service's ports.
  const ports = (service.spec as { readonly ports?: readonly NamedPort[] } | undefined)?.ports ?? [];
  // A Service generated for a Compose service forwards all ports, so it may not list the HTTP port yet.
  const portNumber = forwardsAllPorts(service)
    ? await addComposePort(cli, service, ports, flags)
    : chooseHttpPort(`Service ${serviceName}`, ports, flags.port);
  const creation = createObject(
    cli,
    ingressKind,
    hostIngress(name, host, serviceBackend(serviceName, portNumber), flags.tls),
    flags,
    { operation: "exposed", fieldManager: "kubectl-expose" },
  ).finally(() => releaseWebPorts(cli, name, host, flags));
  // If the Ingress already exists, add TLS to it instead. `isNewEvent` is a predicate that skips the events from before
  // this command. It is undefined if the Ingress was left unchanged.
  const { ingress, isNewEvent } = await creation.then(
    (object) => ({ ingress: object, isNewEvent: acceptAllEvents }),
    (error: unknown) => {
      if (!(error instanceof StatusError) || error.code !== 409) throw error;
      return addTls(cli, name, serviceName, host, flags);
    },
  );
  if ((flags.dryRun ?? "none") !== "none") return;
  await waitUntilServed(cli, name);
  // Wait for a certificate only if this command requested one. An unchanged Ingress gets no new certificate event.
  if (flags.tls === undefined || isNewEvent === undefined) return;
  const eventText = await firstCertificateEvent(cli, ingress, isNewEvent);
  await cli.warn(eventText ?? `The certificate has not been issued yet: see wherry describe ingress ${name}`);
  if (flags.tls === "internal") await adviseTrustingCa(cli, [host]);
}

/** A Service's further hosts get their own Ingresses, unless they would bypass a restriction of the first one. */
async function ingressNameFor(cli: Cli, service: string, host: string): Promise<string> {
  const { api, namespace } = await cli.session();
  const first = await findObject(api, resourcePath(ingressKind, namespace, service)).catch(ignoreForbiddenOrNotFound);
  const hosts = listAt(first, "spec", "rules").map((rule) => fieldOf(rule, "host"));
  const isFurther = hosts.length > 0 && !hosts.includes(host);
  return isFurther && accessRestrictionTypes(first?.metadata?.annotations).length === 0
    ? `${service}-${host.replace("*", "any")}`
    : service;
}

/**
 * Waits until the Ingress is served. Throws if it cannot be, for example because its host belongs to another namespace.
 */
async function waitUntilServed(cli: Cli, name: string): Promise<void> {
  const { api, namespace } = await cli.session();
  const { clock } = cli.env;
  const check = () =>
    ingressOrServiceOutcome(api, { apiVersion: ingressKind.apiVersion, kind: ingressKind.kind, namespace, name });
  const outcome = await awaitOutcome(
    { api, clock, report: () => undefined },
    check,
    clock.monotonicMs() + ingressOrServiceTimeoutMs,
  );
  if (typeof outcome === "string") return;
  const deleteCommand = wherryCommand(["delete", "ingress", name], namespace);
  throw new Error(`${outcome.problem}. To remove the Ingress, run: ${deleteCommand}`);
}

type EventFilter = (event: Observed<Event>) => boolean;
const acceptAllEvents: EventFilter = () => true;

/**
 * Requests a certificate for an existing Ingress. Throws if that would affect the Ingress's other hosts or replace a
 * user-managed Secret.
 */
async function addTls(
  cli: Cli,
  name: string,
  service: string,
  host: string,
  { tls, port, output, dryRun = "none" }: ExposeHostFlags,
) {
  const { api, namespace } = await cli.session();
  const existing = await readObject(api, ingressKind, namespace, name);
  const problem = whyTlsCannotBeAdded(existing, service, host, port, tls);
  if (problem !== undefined) throw new Error(`the Ingress ${name} already exists, and ${problem}`);
  const { uid, resourceVersion, annotations } = existing.metadata;
  if (annotations?.[tlsAnnotation] === tls) {
    await printChange(cli, anyObject(existing), "unchanged", { output, dryRun });
    return { ingress: anyObject(existing), isNewEvent: undefined };
  }
  const earlierEvents = await readList(api, eventKind, namespace, { fieldSelector: `involvedObject.uid=${uid}` });
  const isFirstCertificate = annotations?.[tlsAnnotation] === undefined && !existing.spec.tls?.length;
  const redirect = { [httpsRedirectAnnotation]: annotations?.[httpsRedirectAnnotation] ?? "true" };
  const ingress = anyObject(
    await api.json({
      method: "PATCH",
      path: resourcePath(ingressKind, namespace, name),
      query: query({ fieldManager: "kubectl-expose", dryRun: dryRun === "server" ? "All" : undefined }),
      contentType: "application/merge-patch+json",
      body: {
        metadata: { resourceVersion, annotations: { ...(isFirstCertificate && redirect), [tlsAnnotation]: tls } },
      },
    }),
  );
  await printChange(cli, ingress, "configured", { output, dryRun });
  const isNewEvent: EventFilter = (event) =>
    !earlierEvents.some((old) => old.metadata.name === event.metadata.name && lastSeenMs(old) === lastSeenMs(event));
  return { ingress, isNewEvent };
}

/**
 * Returns the reason why TLS cannot be added to the Ingress, such as "has its own certificate". Returns undefined if
 * TLS can be added.
 */
function whyTlsCannotBeAdded(
  ingress: Observed<Ingress>,
  service: string,
  host: string,
  port: number | undefined,
  tls: TlsMode | undefined,
) {
  const { name, namespace, annotations } = ingress.metadata;
  const { rules = [], tls: secrets = [] } = ingress.spec;
  const hosts = [...new Set(rules.flatMap((rule) => rule.host || []))];
  const editCommand = wherryCommand(["edit", "ingress", name], namespace);
  const annotateCommand = wherryCommand(
    ["annotate", "ingress", name, `${tlsAnnotation}=${tls}`, "--overwrite"],
    namespace,
  );
  if (!hosts.includes(host)) return `does not route ${host}. To add or change a host, run: ${editCommand}`;
  const hasSameBackend = backendsOf(ingress).some(
    (candidate) => candidate.name === service && (port === undefined || candidate.port?.number === port),
  );
  if (!hasSameBackend) return `routes to another Service or port. To change that, run: ${editCommand}`;
  if (tls === undefined) return `routes ${host}. To add a certificate, use --tls auto or --tls internal`;
  if (annotations?.[tlsAnnotation] === tls) return undefined;
  if (hosts.length > 1)
    return `has several hosts (${hosts.join(", ")}). To use TLS for all of them, run: ${annotateCommand}`;
  if (secrets.length > 0 && annotations?.[tlsAnnotation] === undefined)
    return `has its own certificate. To let Wherry manage that Secret, run: ${annotateCommand}`;
  return undefined;
}

const certificateTimeoutMs = 60_000;

/** Waits for the first new Certificate event of the Ingress and returns its text, or undefined after a timeout. */
async function firstCertificateEvent(
  cli: Cli,
  { metadata = {} }: AnyObject,
  isNewEvent: EventFilter,
): Promise<string | undefined> {
  const { api } = await cli.session();
  const { clock } = cli.env;
  const deadlineMs = clock.monotonicMs() + certificateTimeoutMs;
  const fieldSelector = `involvedObject.uid=${metadata.uid}`;
  while (clock.monotonicMs() < deadlineMs) {
    const events = await readList(api, eventKind, metadata.namespace, { fieldSelector });
    const found = events.find((event) => event.reason?.startsWith("Certificate") && isNewEvent(event));
    if (found !== undefined) return `${found.reason}: ${found.message}`;
    await sleep(clock, 1000);
  }
  return undefined;
}
