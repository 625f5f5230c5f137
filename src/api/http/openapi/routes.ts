import type { Clock } from "../../../env/clock.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import type { KindRegistry } from "../../../kinds/registry.ts";
import { stringifyJson } from "../../../lib/json/text.ts";
import { notAcceptable, parseAccept } from "../codec/negotiate.ts";
import type { Discovery } from "../discovery.ts";
import { hashOf, matchesEtag, notModified } from "../etag.ts";
import { buildResponse, jsonResponse, pathNotFound } from "../respond.ts";
import { loadDescriptions } from "./descriptions.ts";
import { type DocumentEncoding, jsonEncoding, protobufEncoding } from "./v2.ts";
import type { AggregatedDefinitions } from "./v2_aggregated.ts";
import { OpenApiV2Documents } from "./v2_documents.ts";
import { openApiDocument } from "./v3.ts";

const encoder = new TextEncoder();
const json = "application/json";
/**
 * The Accept value that clients use to request protobuf. It is not a valid media type, so the response has a different
 * Content-Type.
 */
const protobufAccept = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf";

interface GroupVersion {
  readonly path: string;
  readonly group: string;
  readonly version: string;
  readonly kinds: readonly AnyKind[];
}

/**
 * Serves /openapi/v2, /openapi/v3 and the v3 documents. The v3 documents are generated on demand. The server does not
 * cache them, because each is several hundred kilobytes, and clients already cache them by hash.
 */
export class OpenApiRoutes {
  readonly #kinds: KindRegistry;
  readonly #discovery: Discovery;
  readonly #productVersion: string;
  /**
   * The hash of each v3 document, keyed by the document's path. A hash stays valid while the document's kinds are
   * unchanged.
   */
  readonly #hashes = new Map<string, { readonly kinds: readonly AnyKind[]; readonly hash: string }>();
  readonly #v2: OpenApiV2Documents;

  constructor(kinds: KindRegistry, discovery: Discovery, version: string, clock: Clock) {
    this.#v2 = new OpenApiV2Documents(kinds, clock, version);
    this.#kinds = kinds;
    this.#discovery = discovery;
    this.#productVersion = version;
  }

  index(): Response {
    const paths: Record<string, { serverRelativeURL: string }> = {};
    for (const groupVersion of this.#groupVersions()) {
      const hash = this.#cachedHash(groupVersion) ?? this.#computeHash(groupVersion).hash;
      paths[groupVersion.path] = { serverRelativeURL: `/openapi/v3/${groupVersion.path}?hash=${hash}` };
    }
    return jsonResponse(200, { paths });
  }

  /** Serves the v3 document of one group version. `path` is, for example, "api/v1" or "apis/apps/v1". */
  async document(path: string, request: Request): Promise<Response> {
    const groupVersion = this.#groupVersions().find((one) => one.path === path);
    if (!groupVersion) return pathNotFound();
    const requestedHash = new URL(request.url).searchParams.get("hash");
    const cachedHash = this.#cachedHash(groupVersion);
    if (cachedHash !== undefined && matchesEtag(request, cachedHash)) return notModified(cachedHash);
    const hash = cachedHash ?? this.#computeHash(groupVersion).hash;
    const { group, version, kinds } = groupVersion;
    const documentWithDescriptions = openApiDocument(
      this.#kinds,
      group,
      version,
      kinds,
      this.#productVersion,
      await loadDescriptions(),
    );
    return buildResponse({
      code: 200,
      contentType: json,
      bytes: encoder.encode(stringifyJson(documentWithDescriptions)),
      headers: {
        etag: `"${hash}"`,
        vary: "Accept",
        // Only the URL with the hash is immutable. One year is the conventional maximum age.
        "cache-control": requestedHash === hash ? "public, immutable, max-age=31536000" : "no-cache, private",
      },
    });
  }

  /**
   * Serves the v2 document in the format that the client accepts. `extensionDefinitions` has the schemas of aggregated
   * APIs, with one entry per extension API server.
   */
  async v2(request: Request, extensionDefinitions: readonly AggregatedDefinitions[] = []): Promise<Response> {
    const encoding = negotiateV2Encoding(request.headers.get("accept"));
    const cached = extensionDefinitions.length === 0 ? this.#v2.cachedHash(encoding) : undefined;
    if (cached !== undefined && matchesEtag(request, cached)) return notModified(cached);
    const { bytes, hash } = await this.#v2.document(encoding, extensionDefinitions);
    if (matchesEtag(request, hash)) return notModified(hash);
    const headers = { etag: `"${hash}"`, vary: "Accept" };
    return buildResponse({ code: 200, contentType: encoding.contentType, bytes, headers });
  }

  #groupVersions(): GroupVersion[] {
    return this.#discovery.groupVersions().map((one) => ({
      ...one,
      path: one.group === "" ? `api/${one.version}` : `apis/${one.group}/${one.version}`,
    }));
  }

  /**
   * Hashes a document without its field descriptions, and caches the hash. Omitting the descriptions keeps /openapi/v3
   * fast, which lists the hashes of all documents. It is safe because descriptions change only with a new release, and
   * the release's version number is part of the hashed document.
   */
  #computeHash({ group, version, kinds, path }: GroupVersion) {
    const document = openApiDocument(this.#kinds, group, version, kinds, this.#productVersion);
    const bytes = encoder.encode(stringifyJson(document));
    const hash = hashOf(bytes);
    this.#hashes.set(path, { kinds, hash });
    return { hash };
  }

  #cachedHash({ path, kinds }: GroupVersion): string | undefined {
    const cached = this.#hashes.get(path);
    const same = cached?.kinds.length === kinds.length && kinds.every((kind, index) => kind === cached.kinds[index]);
    return same ? cached?.hash : undefined;
  }
}

function negotiateV2Encoding(accept: string | null): DocumentEncoding {
  for (const { type } of parseAccept(accept)) {
    if (type === json || type === "*/*" || type === "application/*") return jsonEncoding;
    if (type === protobufAccept || type === protobufEncoding.contentType) return protobufEncoding;
  }
  throw notAcceptable([json, protobufEncoding.contentType]);
}
