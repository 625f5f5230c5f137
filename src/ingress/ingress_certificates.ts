import type { Secret } from "../kinds/core/secret.ts";
import type { Observed } from "../kinds/kind.ts";
import type { Ingress } from "../kinds/networking/ingress.ts";
import { matchesHost, parseTlsSecret } from "./certificates.ts";
import { effectiveTlsOf, tlsModeOf } from "./managed_tls.ts";
import type { HostOwners } from "./owners/host_owners.ts";
import { ingressKeyOf } from "./owners/namespace_limits.ts";
import type { OfferedCertificate } from "./owners/owned_certificates.ts";
import type { Report } from "./report.ts";

/** Collects the certificates that Ingresses refer to. owners/owned_certificates.ts then chooses one for each host. */
export class HostCertificates {
  readonly offers: OfferedCertificate[] = [];
  /** The namespaces that offer a certificate, by host. */
  readonly #namespacesByHost = new Map<string, Set<string>>();
  /** The hosts that an Ingress lists under `tls`, with or without a Secret. */
  readonly #tlsHosts = new Set<string>();
  readonly #nowMs: number;
  readonly #owners: HostOwners;

  constructor(nowMs: number, owners: HostOwners) {
    this.#nowMs = nowMs;
    this.#owners = owners;
  }

  /** Adds an Ingress's certificates. Problems are reported, and the usable certificates are still served. */
  add(ingress: Observed<Ingress>, secretOf: (name: string) => Observed<Secret> | undefined, report: Report): void {
    const { namespace = "" } = ingress.metadata;
    for (const { hosts = [], secretName } of effectiveTlsOf(ingress)) {
      for (const host of hosts) if (this.#owners.allows(namespace, host)) this.#tlsHosts.add(host);
      if (!secretName) continue;
      const secret = secretOf(secretName);
      const secretDescription = `Secret "${secretName}"`;
      if (secret === undefined) {
        // Do not report a missing Secret if Wherry issues the certificate. The certificate controller creates the
        // Secret, and reports its own progress.
        if (tlsModeOf(ingress) !== undefined) continue;
        report(
          "TLSSecretMissing",
          `${secretDescription} does not exist: create it with "kubectl create secret tls". Until then, HTTPS uses a self-signed certificate`,
        );
        continue;
      }
      const parsedCertificate = parseTlsSecret(secret);
      if ("problem" in parsedCertificate) {
        report("TLSSecretUnusable", `${secretDescription} ${parsedCertificate.problem}`, undefined, { hosts: [] });
        continue;
      }
      if (parsedCertificate.notAfterMs < this.#nowMs) {
        const expiryDate = new Date(parsedCertificate.notAfterMs).toISOString().slice(0, 10);
        const message = `the certificate in ${secretDescription} expired on ${expiryDate}, so browsers reject it: renew it`;
        report("TLSCertificateEnded", message, undefined, { hosts: [] });
      }
      const names = (hosts.length > 0 ? hosts : parsedCertificate.names).map((host) => host.toLowerCase());
      this.offers.push({
        namespace,
        source: ingressKeyOf(ingress),
        hosts: names,
        certificate: parsedCertificate.certificate,
        key: parsedCertificate.key,
      });
      for (const host of names) {
        if (!matchesHost(parsedCertificate.names, host))
          report(
            "TLSHostMismatch",
            `the certificate in ${secretDescription} is for ${parsedCertificate.names.join(", ") || "no name"}, not for ${host}, so browsers reject it`,
            undefined,
            { hosts: [host] },
          );
        this.#namespacesByHost.set(host, (this.#namespacesByHost.get(host) ?? new Set<string>()).add(namespace));
      }
    }
  }

  /**
   * True if the host has a certificate, so that HTTP can be redirected to HTTPS. There are two ways to qualify:
   * - A namespace that may serve the host offers a matching certificate.
   * - Any namespace offers a matching wildcard certificate, and an Ingress lists the host under `tls`.
   */
  hasCertificateFor(host: string): boolean {
    const [exactNamespaces = [], wildcardNamespaces = []] = [host, host.replace(/^[^.]+/, "*")].map((name) => [
      ...(this.#namespacesByHost.get(name) ?? []),
    ]);
    if (wildcardNamespaces.length > 0 && this.#tlsHosts.has(host)) return true;
    return [...exactNamespaces, ...wildcardNamespaces].some((namespace) =>
      this.#owners.allowsFallbackRoutes(namespace, host),
    );
  }
}
