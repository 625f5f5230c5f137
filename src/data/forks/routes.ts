/** Decides what each `--host` of a fork serves. */
import { createHash } from "node:crypto";
import { readTakenRoutes } from "../../apps/check/observe/taken_routes.ts";
import { parseDomainText } from "../../apps/compose/syntax/domain_text.ts";
import { passwordSecretName } from "../../apps/load/fork/routes.ts";
import { externalPortsOf } from "../../apps/model/objects/exposure.ts";
import { selects } from "../../apps/model/objects/usage.ts";
import { parseSettingsSecret } from "../../apps/model/settings/saved.ts";
import { type AnyObject, anyObject } from "../../client/rest/object.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { fieldOf, listAt } from "../../lib/record.ts";
import {
  defaultHttpPort,
  hostIngress,
  hostnameProblem,
  serviceBackend,
} from "../../wherry_api/networking/host_ingress.ts";
import { forkUser } from "../../wherry_api/storage/fork_api.ts";
import { BackupError } from "../backup/backup_error.ts";
import type { BackedUpObject } from "../backup/objects.ts";
import type { RestorableObject } from "../backup/restored_objects.ts";
import type { ForkContext } from "./context.ts";

export interface Routes {
  readonly hosts: string[];
  /** The fork's hostname for each of the original's that it serves. */
  readonly domains: Record<string, string>;
  /** For the hosts that take the place of no domain. They belong to no app, so deploys leave them alone. */
  readonly ingresses: AnyObject[];
}

const hostsOf = (ingress: unknown) =>
  listAt(ingress, "spec", "rules").map((rule) => String(fieldOf(rule, "host") || "*"));

/** Pure. A plain hostname takes the place of the app's next domain, beginning with its main one. */
export function planRoutes(saved: readonly BackedUpObject[], texts: readonly string[]): Routes {
  const objects = saved.map(({ object }) => anyObject(object));
  const ingresses = objects.filter(({ kind }) => kind === "Ingress");
  const served = ingresses
    .filter(
      ({ metadata }) =>
        !Object.keys(metadata?.annotations ?? {}).some((key) => /(permanent|temporal)-redirect$/.test(key)),
    )
    .flatMap(hostsOf);
  const main = objects.flatMap((one) => parseSettingsSecret(one)?.host ?? []).map((text) => parseDomainText(text).host);
  const unused = [...new Set([...main.filter((host) => served.includes(host)), ...served])];
  const routes: Routes = { hosts: [], domains: {}, ingresses: [] };
  for (const text of texts) {
    const { host, service, port: portText } = parseDomainText(text);
    const port = portText === undefined ? undefined : Number(portText);
    const isOriginals = [...ingresses.flatMap(hostsOf), ...main].includes(host);
    const problem =
      hostnameProblem(host) ?? (isOriginals ? "is a domain of the original: choose another name" : undefined);
    if (problem !== undefined) throw new BackupError(`--host ${JSON.stringify(host)} ${problem}`);
    if (routes.hosts.includes(host)) throw new BackupError(`--host ${host} is given twice`);
    routes.hosts.push(host);
    const original = service === undefined && port === undefined ? unused.shift() : undefined;
    if (original !== undefined) routes.domains[original] = host;
    else {
      const ingress = hostIngress(
        `fork-${routes.hosts.length}`,
        host,
        backendOf(objects, host, service, port),
        undefined,
      );
      routes.ingresses.push({ apiVersion: ingressKind.apiVersion, kind: "Ingress", ...ingress });
    }
  }
  return routes;
}

/** Only a port that the original publishes is chosen unasked, because any other may be a database's. */
function backendOf(objects: readonly AnyObject[], host: string, service?: string, port?: number) {
  const all = objects
    .filter(({ kind }) => kind === "Service")
    .flatMap((one) => {
      const isPublished =
        /^(LoadBalancer|NodePort)$/.test(String(fieldOf(one, "spec", "type"))) ||
        objects.some((workload) => selects(one, workload) && externalPortsOf(workload).length > 0);
      return listAt(one, "spec", "ports").map((each) => ({
        service: one.metadata?.name ?? "",
        isPublished,
        port: Number(fieldOf(each, "port")),
        name: String(fieldOf(each, "name")),
        protocol: String(fieldOf(each, "protocol") ?? "TCP"),
        targetPort: fieldOf(each, "targetPort"),
      }));
    });
  const candidates = all.filter(
    (one) =>
      (service === undefined ? one.isPublished : one.service === service) &&
      [undefined, one.port, one.targetPort].includes(port),
  );
  const isOneService = new Set(candidates.map((one) => one.service)).size === 1;
  const chosen = isOneService ? (port === undefined ? defaultHttpPort(candidates) : candidates[0]) : undefined;
  if (chosen !== undefined) return serviceBackend(chosen.service, chosen.port);
  const choices = [...new Set(all.map((one) => `${one.service}:${one.port}`))].join(", ");
  throw new BackupError(
    `it is not clear what ${host} should serve. ${choices ? `Use --host SERVICE:PORT=${host}, with one of: ${choices}` : "No service has a port, so fork without --host"}`,
  );
}

/** A fork that waited for a domain would get it as soon as its owner is taken down. */
export async function checkHostsAreFree({ api, client }: ForkContext, namespace: string, hosts: readonly string[]) {
  if (hosts.length === 0) return;
  const { items } = await client.listAll(ingressKind);
  for (const name of hosts) {
    const owner = items.find((ingress) => hostsOf(ingress).includes(name))?.metadata.namespace;
    if (owner !== undefined)
      throw new BackupError(`--host ${name} is served by the namespace ${owner}: choose another name`);
    const object = { kind: "Ingress", ...hostIngress(name, name, serviceBackend(name, 80), undefined) };
    const manifests = [{ source: "", kind: ingressKind, namespace, name, object, originalObject: object }];
    const bundle = { namespace, project: namespace, manifests, services: [], declared: [], notes: [] };
    const [problem] = (await readTakenRoutes(api, bundle, [])).values();
    if (problem !== undefined) throw new BackupError(problem);
  }
}

/** The password is long and random, so it needs no slow hash. It is stored too, for an administrator to look up. */
export function passwordSecret(namespace: string, password: string): RestorableObject {
  const stringData = { auth: `${forkUser}:{SHA}${createHash("sha1").update(password).digest("base64")}`, password };
  const metadata = { name: passwordSecretName, namespace };
  return { plural: "secrets", object: { apiVersion: "v1", kind: "Secret", metadata, stringData } };
}
