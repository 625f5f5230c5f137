import type { HttpHost, HttpListener, HttpState } from "../../../../ingress/http_state.ts";
import { type ClientCa, type ClientTrust, certificateNotRequested } from "../transport/wire.ts";
import { ClientVerifier } from "./client_verifier.ts";

/**
 * The maximum total PEM size of the CAs that a TLS handshake advertises. Java clients reject handshake messages over 32
 * KiB.
 */
const maxAdvertisedBytes = 32 << 10;

/** A verifier, with the `ca` and `crl` values of the "clientCertificate" route filter that it was created for. */
interface FilterVerifier {
  readonly ca: string;
  readonly crl: string | undefined;
  readonly verifier: ClientVerifier;
}

/**
 * Tracks which CAs each host trusts for client certificates. Routes from several namespaces can share a host, and
 * therefore a TLS handshake (see src/ingress/DESIGN.md).
 */
export class ClientTrustTable {
  /**
   * The trusted CAs, by host name. A host without a CA maps to undefined, so that it does not inherit the CAs of a
   * wildcard or of the default host ("").
   */
  readonly #hosts = new Map<string, ClientTrust | undefined>();
  /** The suffixes, such as ".example.com", of the wildcard hosts whose "*" can match several DNS labels. */
  readonly #multiLabelSuffixes: string[] = [];
  /** The verifiers, keyed by CA and then by revocation list. */
  readonly #verifiers = new Map<string, Map<string | undefined, FilterVerifier>>();
  /**
   * A cache that lets hosts with the same CAs share one `ClientTrust`. Each cache key consists of the verifiers' IDs
   * and the required verification depth.
   */
  readonly #trustsByKey = new Map<string, ClientTrust>();
  /** Large PEM texts, by digest. A filter's `ca` or `crl` may hold such a digest instead of the text. */
  readonly #sharedPems: HttpState["sharedPems"];

  /**
   * Reuses the unchanged verifiers and `ClientTrust` objects of `previous`, so that their CAs are not parsed again and
   * their TLS contexts are kept.
   */
  constructor(listeners: readonly HttpListener[], previous?: ClientTrustTable, sharedPems?: HttpState["sharedPems"]) {
    this.#sharedPems = sharedPems;
    for (const host of listeners.flatMap(({ tls, hosts }) => (tls ? hosts : []))) {
      if (host.wildcardLabels === "many") this.#multiLabelSuffixes.push(host.name.slice(1));
      this.#hosts.set(host.name, this.#hosts.get(host.name) ?? this.#trustOf(host, previous ?? this));
    }
    this.#multiLabelSuffixes.sort((a, b) => b.length - a.length);
  }

  forServerName(serverName: string): ClientTrust | undefined {
    if (this.#trustsByKey.size === 0) return undefined;
    const name = [serverName, serverName.replace(/^[^.]+/, "*")].find((candidate) => this.#hosts.has(candidate));
    const suffix = this.#multiLabelSuffixes.find((candidate) => serverName.endsWith(candidate));
    return this.#hosts.get(name ?? (suffix === undefined ? "" : `*${suffix}`));
  }

  #trustOf({ routes }: HttpHost, previous: ClientTrustTable): ClientTrust | undefined {
    const filtersByRoute = routes.map(({ filters = [] }) =>
      filters.filter((filter) => filter.type === "clientCertificate"),
    );
    const filters = filtersByRoute.flat();
    if (filters.length === 0) return undefined;
    const verifiers = [...new Set(filters.map((filter) => this.#verifierOf(filter, previous)))];
    // A failed handshake blocks the client from all routes of the host. So the handshake requires a certificate only if
    // every route asks for that (`inHandshake`) and all routes use the same CA.
    const isRequiredInHandshake =
      verifiers.length === 1 &&
      filtersByRoute.every((routeFilters) => routeFilters.some(({ inHandshake }) => inHandshake));
    const requiredCa = isRequiredInHandshake ? filters.find(({ inHandshake }) => inHandshake) : undefined;
    const trustKey = `${verifiers.map(({ verifier }) => verifier.id)} ${requiredCa?.depth}`;
    const trust =
      this.#trustsByKey.get(trustKey) ??
      previous.#trustsByKey.get(trustKey) ??
      createClientTrust(verifiers, requiredCa);
    this.#trustsByKey.set(trustKey, trust);
    return trust;
  }

  #verifierOf({ ca, crl }: ClientCa, previous: ClientTrustTable): FilterVerifier {
    const byCrl = this.#verifiers.get(ca) ?? new Map<string | undefined, FilterVerifier>();
    const verifier = byCrl.get(crl) ?? previous.#verifiers.get(ca)?.get(crl) ?? this.#createVerifier(ca, crl);
    this.#verifiers.set(ca, byCrl.set(crl, verifier));
    return verifier;
  }

  #createVerifier(ca: string, crl: string | undefined): FilterVerifier {
    const pemOf = (text: string) => this.#sharedPems?.[text] ?? text;
    return { ca, crl, verifier: new ClientVerifier(pemOf(ca), crl && pemOf(crl)) };
  }
}

function createClientTrust(verifiers: readonly FilterVerifier[], requiredCa: ClientCa | undefined): ClientTrust {
  const cas = [...new Set(verifiers.map(({ verifier }) => verifier.ca))];
  const bytes = cas.reduce((sum, ca) => sum + ca.length, 0);
  return {
    advertisedCas: bytes <= maxAdvertisedBytes ? cas.join("") : "",
    requiredCa,
    verify: (chain, { ca, crl, depth }) =>
      verifiers.find((entry) => entry.ca === ca && entry.crl === crl)?.verifier.verify(chain, depth) ??
      certificateNotRequested,
  };
}
