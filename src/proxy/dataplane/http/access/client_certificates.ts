import { Buffer } from "node:buffer";
import type { X509Certificate } from "node:crypto";
import { type ClientCertificateFilter, clientCertificateHeaders } from "../../../../ingress/http_access.ts";
import type { Client } from "../interfaces.ts";
import { compilePattern, pendingRe2Load } from "../routing/pattern.ts";
import { type AccessRequest, type AccessVerdict, denied } from "./verdict.ts";

type Header = { readonly name: string; readonly value: string };

/**
 * The result of checking a client's certificate. An accepted certificate yields its subject and the headers for the
 * backend. "misdirected" means that the TLS handshake did not ask the client for a certificate issued by the route's
 * CA.
 */
type CertificateOutcome =
  { readonly subject: string; readonly headers: readonly Header[] } | "rejected" | "misdirected";

const anonymousOutcome: CertificateOutcome = { subject: "", headers: [{ name: "ssl-client-verify", value: "NONE" }] };

/** Applies a route's requirements to the certificate of a client's connection. */
export class ClientCertificateChecker {
  /** A cache, so that a connection's certificate is examined once rather than for each request. */
  readonly #outcomesByFilter = new WeakMap<ClientCertificateFilter, WeakMap<X509Certificate, CertificateOutcome>>();

  check(filter: ClientCertificateFilter, access: AccessRequest): AccessVerdict | Promise<AccessVerdict> {
    const outcome = this.#evaluateCertificate(filter, access.client);
    // 421 makes a browser retry on a new connection, with the right server name.
    if (outcome === "misdirected") return denied(access.client.publicListener.isSecure ? 421 : 403);
    if (outcome === "rejected") return rejection(filter);
    const allowVerdict = { requestChange: { remove: clientCertificateHeaders, set: outcome.headers } };
    if (filter.subjectPattern === undefined) return allowVerdict;
    const pattern = compilePattern(filter.subjectPattern, "anywhere");
    const checkSubject = () =>
      outcome !== anonymousOutcome && Array.isArray(pattern?.(outcome.subject)) ? allowVerdict : denied(403);
    // If the regular expression engine is still loading, wait for it.
    return pendingRe2Load()?.then(checkSubject) ?? checkSubject();
  }

  /**
   * Returns the ssl-client-* headers for the request. A route may have several client certificate filters: those
   * inherited from its host, followed by its own. The last filter determines the headers.
   */
  headers({ client, match }: AccessRequest): readonly Header[] {
    const filter = match.route.filters?.findLast((candidate) => candidate.type === "clientCertificate");
    const outcome = filter && this.#evaluateCertificate(filter, client);
    return typeof outcome === "object" ? outcome.headers : [];
  }

  #evaluateCertificate(filter: ClientCertificateFilter, client: Client): CertificateOutcome {
    const peer = client.peerCertificate(filter);
    const isRequired = filter.verify === "on";
    const acceptsAnyCertificate = filter.verify === "any";
    if (peer.status === "notRequested")
      return isRequired || (client.publicListener.isSecure && !acceptsAnyCertificate)
        ? "misdirected"
        : anonymousOutcome;
    if (peer.status === "none") return isRequired ? "rejected" : anonymousOutcome;
    const { certificate } = peer;
    if (peer.status !== "verified") {
      const isTolerated = acceptsAnyCertificate || (filter.verify === "optional_no_ca" && peer.status === "untrusted");
      return isTolerated ? outcomeWithHeaders(certificate, `FAILED:${peer.reason}`, filter) : "rejected";
    }
    const outcomes = this.#outcomesByFilter.get(filter) ?? new WeakMap<X509Certificate, CertificateOutcome>();
    const outcome = outcomes.get(certificate) ?? outcomeWithHeaders(certificate, "SUCCESS", filter);
    this.#outcomesByFilter.set(filter, outcomes.set(certificate, outcome));
    return outcome;
  }
}

function rejection({ errorPage }: ClientCertificateFilter): AccessVerdict {
  const headers = ["content-type", "text/plain; charset=utf-8", "cache-control", "no-store"];
  const body = "This site requires a valid TLS client certificate.\n";
  if (errorPage === undefined) return { denial: { status: 400, headers, body } };
  return { denial: { status: 302, headers: [...headers, "location", errorPage], body } };
}

function outcomeWithHeaders(
  certificate: X509Certificate,
  verifyResult: string,
  { passCertificate }: ClientCertificateFilter,
): CertificateOutcome {
  const subject = distinguishedName(certificate.subject);
  const headers = [
    { name: "ssl-client-verify", value: verifyResult },
    { name: "ssl-client-subject-dn", value: subject },
    { name: "ssl-client-issuer-dn", value: distinguishedName(certificate.issuer) },
    { name: "ssl-client-cert", value: passCertificate ? encodeURIComponent(certificate.toString()) : "" },
  ];
  return { subject, headers: headers.filter(({ value }) => value !== "") };
}

/**
 * Formats a distinguished name according to RFC 2253, as nginx does. `lines` comes from X509Certificate. It has one
 * escaped component per line, and is undefined for an empty name.
 */
function distinguishedName(lines: string | undefined): string {
  const components = (lines ?? "").split("\n").map((line) => line.split(" + ").reverse().join("+"));
  const hexEscape = (text: string) => Buffer.from(text).toString("hex").toUpperCase().replace(/../g, "\\$&");
  return components
    .reverse()
    .join(",")
    .replace(/[^ -~]+/g, hexEscape);
}
