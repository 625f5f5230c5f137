/**
 * Implements `wherry console --host` and `--remove-host`, which create and delete an Ingress for the web console. See
 * console/DESIGN.md.
 */

import { type ApiConnection, query, resourcePath } from "../../client/rest/api_connection.ts";
import { readList, readObject } from "../../client/rest/object.ts";
import { readRelayedNames } from "../../client/rest/relay_checks.ts";
import { sleep } from "../../env/clock.ts";
import { lastSeenMs } from "../../health/diagnosis/pod_view.ts";
import { matchesHost, parseTlsSecret } from "../../ingress/certificates.ts";
import { wherryClassName } from "../../ingress/ingress_classes.ts";
import { tlsRetryAnnotation } from "../../ingress/managed_tls.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import type { Kind, KubeObject, Observed } from "../../kinds/kind.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { type Ingress, ingressKind } from "../../kinds/networking/ingress.ts";
import { consoleBackend, consoleHosts, consoleIngressRef } from "../../wherry_api/networking/console_ingress.ts";
import { type HostTls, hostIngress, hostnameProblem } from "../../wherry_api/networking/host_ingress.ts";
import { tlsAnnotation, tlsModes } from "../../wherry_api/networking/tls_annotation.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { adviseTrustingCa } from "../output/trust_internal_ca.ts";

const { namespace, name } = consoleIngressRef;
const managedSecretName = `${name}-tls`;

/**
 * Exposes the web console at a hostname, and waits until the ingress proxy serves it with a certificate. Invalid input
 * is rejected before anything is changed.
 */
export async function publishConsole(
  cli: Cli,
  hostArgument: string,
  tlsFlag: string,
  timeoutMs: number,
): Promise<void> {
  const host = hostArgument.toLowerCase();
  const problem = hostnameProblem(host);
  if (problem !== undefined) throw new UsageError(`--host ${JSON.stringify(hostArgument)} ${problem}`);
  if (tlsFlag === "") throw new UsageError("--tls must be auto, internal or the name of a TLS Secret");
  const tls: HostTls = tlsModes.find((mode) => mode === tlsFlag) ?? { secretName: tlsFlag };
  const { api } = await cli.session();
  const nowMs = cli.env.clock.now();
  const existing = await findConsoleIngress(api);
  await checkHostIsFree(api, host);
  const secretProblem = await certificateProblem(api, host, tls, nowMs);
  if (typeof tls === "object" && secretProblem !== undefined)
    throw new Error(`cannot use --tls ${tlsFlag}: Secret ${namespace}/${tlsFlag} ${secretProblem}`);

  const { metadata, spec } = hostIngress(name, host, { resource: consoleBackend }, tls);
  const request = { query: query({ fieldManager: "wherry-console" }) };
  if (existing === undefined) {
    const body = { metadata, spec: { ...spec, ingressClassName: wherryClassName } };
    await api.json({ ...request, method: "POST", path: resourcePath(ingressKind, namespace), body });
  } else {
    // Patch the Ingress instead of replacing it, to keep the user's annotations, such as an allowlist. If the
    // certificate is still missing or invalid, set the retry annotation so that the ACME order is tried again.
    const retry = tls === "auto" && secretProblem !== undefined ? { [tlsRetryAnnotation]: `${nowMs}` } : {};
    const annotations = { [tlsAnnotation]: null, ...metadata.annotations, ...retry };
    await api.json({
      ...request,
      method: "PATCH",
      path: resourcePath(ingressKind, namespace, name),
      contentType: "application/merge-patch+json",
      body: { metadata: { annotations }, spec: { tls: null, ...spec } },
    });
  }
  const addresses = await waitUntilServed(cli, host, tls, timeoutMs);
  const relayed = await readRelayedNames(api, undefined);
  const target = relayed.domains.includes(host) ? `the relay, ${relayed.ips.join(" and ")}` : addresses.join(" or ");
  await cli.warn(`The console is served at https://${host}. The name must resolve to ${target}.`);
  if (tls === "internal") await adviseTrustingCa(cli, [host]);
}

export async function unpublishConsole(cli: Cli): Promise<void> {
  const { api } = await cli.session();
  const existing = await findConsoleIngress(api);
  if (existing === undefined) return cli.print("The console has no hostname.");
  await api.json({ method: "DELETE", path: resourcePath(ingressKind, namespace, name) });
  const secret = await findInConsoleNamespace(api, secretKind, managedSecretName);
  if (secret?.metadata.labels?.[tlsAnnotation] !== undefined)
    await api.json({ method: "DELETE", path: resourcePath(secretKind, namespace, managedSecretName) });
  await cli.print(`The console is no longer served at https://${consoleHosts(existing)[0]}.`);
}

function findInConsoleNamespace<T extends KubeObject>(api: ApiConnection, kind: Kind<T>, objectName: string) {
  return readObject(api, kind, namespace, objectName).catch(ignoreNotFound);
}

async function findConsoleIngress(api: ApiConnection): Promise<Observed<Ingress> | undefined> {
  const ingress = await findInConsoleNamespace(api, ingressKind, name);
  if (ingress === undefined || consoleHosts(ingress).length > 0) return ingress;
  throw new Error(`the Ingress ${namespace}/${name} does not route to the console. Rename or delete it first`);
}

async function checkHostIsFree(api: ApiConnection, host: string): Promise<void> {
  const ingresses = await readList(api, ingressKind, undefined);
  if (ingresses.some((ingress) => consoleHosts(ingress).includes(host))) return;
  const other = ingresses.find(({ spec }) => spec.rules?.some((rule) => rule.host === host))?.metadata;
  if (other !== undefined)
    throw new Error(
      `${host} is a host of the Ingress ${other.namespace}/${other.name}, and the console cannot share a host. Choose another name, or remove the host from that Ingress`,
    );
}

/**
 * Describes what is wrong with the TLS Secret, such as "has an expired certificate". Returns undefined if the Secret
 * has the requested certificate.
 */
async function certificateProblem(api: ApiConnection, host: string, tls: HostTls, nowMs: number) {
  const secretName = typeof tls === "object" ? tls.secretName : managedSecretName;
  const secret = await findInConsoleNamespace(api, secretKind, secretName);
  if (secret === undefined)
    return `does not exist. Use auto or internal, or create it with: wherry create secret tls ${secretName} -n ${namespace} --cert FILE --key FILE`;
  const certificate = parseTlsSecret(secret);
  if ("problem" in certificate) return certificate.problem;
  if (!matchesHost(certificate.names, host))
    return `has a certificate for ${certificate.names.join(", ") || "no name"}, not for ${host}`;
  if (certificate.notAfterMs < nowMs) return "has an expired certificate";
  return typeof tls === "string" && secret.metadata.labels?.[tlsAnnotation] !== tls ? "is from another CA" : undefined;
}

/**
 * Waits until the host is served with a certificate, and prints warning events meanwhile. Returns the addresses of the
 * nodes that serve it.
 */
async function waitUntilServed(cli: Cli, host: string, tls: HostTls, timeoutMs: number): Promise<string[]> {
  const { api } = await cli.session();
  const { clock } = cli.env;
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  const printedLines = new Set<string>();
  for (let poll = 0; ; poll++) {
    const { metadata, status } = await readObject(api, ingressKind, namespace, name);
    const addresses = status?.loadBalancer?.ingress?.flatMap(({ ip }) => ip ?? []) ?? [];
    const hasCertificate = (await certificateProblem(api, host, tls, clock.now())) === undefined;
    if (hasCertificate && addresses.length > 0) return addresses;
    // Ignore events during the first three polls, because warnings from an earlier attempt would be misleading if this
    // attempt succeeds quickly.
    const hasTimedOut = clock.monotonicMs() >= deadlineMs;
    if (poll >= 3 || hasTimedOut) {
      const events = await readList(api, eventKind, namespace, { fieldSelector: `involvedObject.uid=${metadata.uid}` });
      const [latestWarning] = events
        .filter(({ type }) => type === "Warning")
        .sort((a, b) => lastSeenMs(b) - lastSeenMs(a));
      if (hasTimedOut) {
        const failure =
          addresses.length === 0 ? `no node serves ${host}` : `the certificate for ${host} was not issued`;
        const cause =
          latestWarning?.message ??
          (addresses.length === 0
            ? "check that ports 80 and 443 are free and that the ingress proxy is not disabled"
            : `check that the name resolves to ${addresses.join(" or ")} and that port 80 is reachable`);
        throw new Error(
          `${failure} within ${timeoutMs / 1000}s: ${cause}\nWherry keeps trying. To retry now, repeat this command. To undo it, run: wherry console --remove-host`,
        );
      }
      const line =
        latestWarning === undefined
          ? `Waiting for the certificate for ${host}...`
          : `Waiting: ${latestWarning.message}`;
      if (!printedLines.has(line)) await cli.warn(line);
      printedLines.add(line);
    }
    await sleep(clock, 1000);
  }
}
