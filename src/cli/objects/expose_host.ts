import { sleep } from "../../env/clock.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { internalCaConfigMap, type TlsMode, tlsAnnotation } from "../../kinds/networking/tls_annotation.ts";
import type { Cli } from "../cli.ts";
import { type ApiConnection, resourcePath } from "../client/api_connection.ts";
import { type AnyObject, findObject, readList } from "../client/object.ts";
import { UsageError } from "../errors.ts";
import { type CreateFlags, createObject } from "./create.ts";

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

export interface HostFlags extends CreateFlags {
  readonly port?: number | undefined;
  readonly tls?: TlsMode | undefined;
}

interface Port {
  readonly port: number;
  readonly name?: string | undefined;
  readonly protocol?: string | undefined;
}

/** Where browsers are led: never by a guess, which might put a database's port or that of metrics on the internet. */
export function httpPort(owner: string, ports: readonly Port[], wanted: number | undefined): number {
  const tcp = ports.filter(({ protocol = "TCP" }) => protocol === "TCP");
  const listed = tcp.map(({ port }) => port).join(", ");
  if (tcp.length === 0) throw new UsageError(`${owner} has no TCP port, so an Ingress cannot route to it`);
  if (wanted !== undefined) {
    if (tcp.some(({ port }) => port === wanted)) return wanted;
    throw new UsageError(`${owner} has no TCP port ${wanted}: set --port to one of ${listed}`);
  }
  const found =
    tcp.length === 1 ? tcp[0] : (tcp.find(({ name }) => name === "http") ?? tcp.find(({ port }) => port === 80));
  if (found === undefined)
    throw new UsageError(`${owner} has several ports (${listed}): choose the HTTP port with --port`);
  return found.port;
}

/** Makes the Ingress that leads from a host to a Service, and says how it goes with its certificate. */
export async function exposeHost(cli: Cli, service: AnyObject, host: string, flags: HostFlags): Promise<void> {
  const name = service.metadata?.name ?? "";
  // Sound: a Service's ports are as published.
  const ports = (service.spec as { readonly ports?: readonly Port[] } | undefined)?.ports ?? [];
  const number = httpPort(`Service ${name}`, ports, flags.port);
  const backend = { service: { name, port: { number } } };
  const annotations = flags.tls === undefined ? {} : { annotations: { [tlsAnnotation]: flags.tls } };
  const ingress = await createObject(
    cli,
    ingressKind,
    {
      metadata: { name, ...annotations },
      spec: { rules: [{ host, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }] },
    },
    flags,
    { word: "exposed", fieldManager: "kubectl-expose" },
  );
  if (flags.tls === undefined || (flags.dryRun ?? "none") !== "none") return;
  const words = await firstCertificateEvent(cli, ingress);
  await cli.warn(words ?? `The certificate has not been issued yet: see wherry describe ingress ${name}`);
  if (flags.tls === "internal")
    await cli.warn(
      `To trust the certificate, install the cluster's CA in your browser or system. Print the CA with: wherry get configmap ${internalCaConfigMap.name} -n ${internalCaConfigMap.namespace} -o jsonpath='{.data.ca\\.crt}'`,
    );
}

const certificateTimeoutMs = 60_000;

/** What the leader says first of the Ingress's certificate. */
async function firstCertificateEvent(cli: Cli, { metadata = {} }: AnyObject): Promise<string | undefined> {
  const { api } = await cli.session();
  const { clock } = cli.env;
  const giveUpMs = clock.monotonicMs() + certificateTimeoutMs;
  const fieldSelector = `involvedObject.uid=${metadata.uid}`;
  while (clock.monotonicMs() < giveUpMs) {
    const events = await readList(api, eventKind, metadata.namespace, { fieldSelector });
    const found = events.find(({ reason }) => reason?.startsWith("Certificate"));
    if (found !== undefined) return `${found.reason}: ${found.message}`;
    await sleep(clock, 1000);
  }
  return undefined;
}
