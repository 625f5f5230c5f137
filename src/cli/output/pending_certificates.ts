/** Tells the owner what the certificates of an app's domains wait for. */

import { X509Certificate } from "node:crypto";
import { ignoreForbiddenOrNotFound } from "../../apps/model/record/store.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import { readRelayedNames } from "../../client/rest/relay_checks.ts";
import { sleep } from "../../env/clock.ts";
import { certificateStatus, tlsSecretName } from "../../health/diagnosis/app_settings/certificate_status.ts";
import { tlsSecretSelector } from "../../health/diagnosis/causes/ingress_causes.ts";
import { appCommand, wherryCommand } from "../../health/diagnosis/command_text.ts";
import { matchesHost } from "../../ingress/certificates.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { isRelayName } from "../../wherry_api/networking/apps_domain.ts";
import { eventRelayedAnnotation, tlsAnnotation } from "../../wherry_api/networking/tls_annotation.ts";
import type { Cli } from "../cli.ts";
import { readFloatingAddress } from "../client/floating_address.ts";
import { showNotices } from "./events.ts";
import { adviseTrustingCa } from "./trust_internal_ca.ts";

/** Long enough for the cluster to look up the DNS records. An order may take longer, and is not waited for. */
const maxWaitMs = 8000;

interface Pending {
  readonly host: string;
  /** Undefined until the cluster reports an obstacle. */
  readonly reason: string | undefined;
  readonly addresses: readonly string[];
  readonly ingress: string;
  readonly project: string | undefined;
}

/** Only `changedDomains` get the advice about Wherry's CA, so that later deploys do not repeat it. */
export async function reportPendingCertificates(
  cli: Cli,
  namespace: string,
  urls: readonly string[],
  changedDomains: readonly string[] = [],
): Promise<void> {
  const hosts = urls.flatMap((url) => /^https:\/\/(.*)/.exec(url)?.[1] ?? []);
  if (hosts.length === 0) return;
  const { api } = await cli.session();
  const { clock } = cli.env;
  const deadlineMs = clock.monotonicMs() + maxWaitMs;
  // The deploy has succeeded, so a failure to read must not fail the command.
  const relayed = await readRelayedNames(api, namespace).catch(() => undefined);
  const read = () =>
    findPending(api, namespace, { hosts, relayedHosts: relayed?.domains ?? [] }, clock.now()).catch(() => []);
  let pending = await read();
  while (
    pending.some(({ host, reason }) => reason === undefined && !isRelayName(host)) &&
    clock.monotonicMs() < deadlineMs
  ) {
    await sleep(clock, 1000);
    pending = await read();
  }
  const floatingAddress = pending.length === 0 ? undefined : await readFloatingAddress(api).catch(() => undefined);
  for (const { host, reason, addresses, ingress, project } of pending) {
    if (isRelayName(host)) {
      await showNotices(
        cli,
        noteOf`InterimCertificate: ${host} has a certificate from Wherry's own CA until a public one arrives, so a browser may ask before it opens the site`,
      );
      if (changedDomains.includes(host)) await adviseTrustingCa(cli, [host]);
      continue;
    }
    const command = project
      ? appCommand("why", { name: project, namespace })
      : wherryCommand(["describe", "ingress", ingress], namespace);
    const recordFor = (address: string) => `  DNS record: ${host} ${address.includes(":") ? "AAAA" : "A"} ${address}`;
    const record = relayed?.domains.includes(host)
      ? relayed.ips.map(recordFor)
      : [
          ...(floatingAddress === undefined ? addresses : [floatingAddress]).map(recordFor),
          "  Behind NAT or a CDN, the record needs that public address instead.",
        ];
    const lines = [
      `the certificate of ${host} is pending: ${reason ?? "it is being ordered"}`,
      // A wildcard is validated through a TXT record, so its address does not matter.
      ...(reason !== undefined && !host.startsWith("*") ? record : []),
      `  Wherry keeps trying. To follow it, run: ${command}`,
    ];
    await showNotices(cli, noteOf`CertificatePending: ${lines.join("\n")}`);
  }
}

async function findPending(
  api: RestClient,
  namespace: string,
  { hosts, relayedHosts }: Record<"hosts" | "relayedHosts", readonly string[]>,
  nowMs: number,
) {
  const ingresses = (await readList(api, ingressKind, namespace)).filter(
    ({ metadata }) => metadata.annotations?.[tlsAnnotation] === "auto",
  );
  if (ingresses.length === 0) return [];
  const [allEvents, secrets] = await Promise.all([
    readList(api, eventKind, namespace, { fieldSelector: "involvedObject.kind=Ingress" }),
    readList(api, secretKind, namespace, { fieldSelector: tlsSecretSelector }).catch(ignoreForbiddenOrNotFound),
  ]);
  return hosts.flatMap((host): Pending[] => {
    const ingress = ingresses.find(({ spec }) => spec.rules?.some((rule) => rule.host === host));
    if (ingress === undefined) return [];
    const secret = secrets?.find(({ metadata }) => metadata.name === tlsSecretName(ingress, host));
    if (secret?.metadata.labels?.[tlsAnnotation] !== "internal" && covers(secret?.data?.["tls.crt"], host)) return [];
    // A warning from before the host was published would name the wrong address.
    const events = allEvents.filter(
      ({ type, metadata }) =>
        !relayedHosts.includes(host) || type !== "Warning" || metadata.annotations?.[eventRelayedAnnotation],
    );
    const status = certificateStatus({ ingress, host, events, nowMs, secret: secrets && null, siblingHosts: hosts });
    if (status.state === "ready") return [];
    const addresses = (ingress.status.loadBalancer?.ingress ?? []).flatMap(({ ip }) => ip ?? []);
    const reason = status.state === "failing" ? status.reason : undefined;
    const { name, labels } = ingress.metadata;
    return [{ host, reason, addresses, ingress: name, project: labels?.[composeProjectLabel] }];
  });
}

function covers(base64: string | undefined, host: string): boolean {
  try {
    const { subjectAltName = "" } = new X509Certificate(Buffer.from(base64 ?? "", "base64"));
    return matchesHost(subjectAltName.replaceAll("DNS:", "").split(", "), host);
  } catch {
    return false;
  }
}
