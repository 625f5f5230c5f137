import { Buffer } from "node:buffer";
import type { HttpBackend, HttpFilter, HttpRoute, HttpState } from "../http_state.ts";
import { isTooLargeToInline } from "../shared_cas.ts";

/**
 * The size of a PEM text's digest in JSON, including the quotes. The state contains a large client CA only once, and
 * each route filter that uses the CA contains this digest instead.
 */
const digestBytes = 73;
/** The size of a string is cached if the string is longer than this. */
const maxUncachedLength = 256;

type Routing = Pick<HttpRoute, "filters" | "backends">;

/**
 * Computes how many bytes each part of the ingress proxy's state takes when it is sent as JSON. The sizes are added up
 * without serializing the state, because the JSON could take too much memory. For example, 10,000 routes that refer to
 * the same 1 MB value would produce 10 GB of JSON.
 */
export class StateSizes {
  readonly #state: HttpState;
  readonly #cache = new Map<unknown, number>();
  /** The large client CAs and revocation lists that were found while measuring. */
  readonly #sharedPems = new Set<string>();
  readonly #certificatesById: ReadonlyMap<string | undefined, unknown>;

  constructor(state: HttpState) {
    this.#state = state;
    this.#certificatesById = new Map(state.certificates.map((certificate) => [certificate.id, certificate]));
  }

  total(): number {
    const bytes = this.sizeOf(this.#state);
    return [...this.#sharedPems].reduce((total, pem) => total + this.sizeOfSharedValue(pem), bytes);
  }

  /** The size of a value. A large client CA or revocation list counts only as its digest. */
  sizeOf(value: unknown): number {
    const isCacheable = typeof value === "string" ? value.length > maxUncachedLength : typeof value === "object";
    if (!isCacheable || value === null) return Buffer.byteLength(JSON.stringify(value) ?? "");
    let bytes = this.#cache.get(value);
    if (bytes === undefined) {
      bytes = typeof value === "object" ? this.#sizeOfObject(value) : Buffer.byteLength(JSON.stringify(value));
      this.#cache.set(value, bytes);
    }
    return bytes;
  }

  #sizeOfObject(value: object): number {
    if (Array.isArray(value)) return value.reduce((bytes: number, element) => bytes + this.sizeOf(element) + 1, 1);
    const isCaFilter = "type" in value && value.type === "clientCertificate";
    let bytes = 1;
    for (const [key, member] of Object.entries(value)) {
      if (member === undefined) continue;
      const isShared = isCaFilter && (key === "ca" || key === "crl") && isTooLargeToInline(member);
      if (isShared) this.#sharedPems.add(member);
      bytes += key.length + 4 + (isShared ? digestBytes : this.sizeOf(member));
    }
    return bytes;
  }

  /**
   * Lists the values that a route refers to but does not contain, because the state stores them once for all routes.
   * Each entry is either a large PEM text, or the ID of a client certificate for a backend.
   */
  sharedValuesOf({ filters = [], backends }: Routing): string[] {
    const sharedValuesOfBackend = ({ tls, filters = [] }: HttpBackend): string[] => [
      ...(tls?.clientCertificate === undefined ? [] : [tls.clientCertificate]),
      ...filters.flatMap(sharedValuesOfFilter),
    ];
    const sharedValuesOfFilter = (filter: HttpFilter): string[] => {
      if (filter.type === "clientCertificate") return [filter.ca, filter.crl ?? ""].filter(isTooLargeToInline);
      return "backend" in filter ? sharedValuesOfBackend(filter.backend) : [];
    };
    return [...filters.flatMap(sharedValuesOfFilter), ...backends.flatMap(sharedValuesOfBackend)];
  }

  /** The size of a value that `sharedValuesOf` returned. */
  sizeOfSharedValue(value: string): number {
    return this.sizeOf(this.#certificatesById.get(value) ?? value);
  }
}
