/** An in-memory S3 bucket. Requests reach it through the real HTTP client, so the real retry policy applies. */
import { createHash } from "node:crypto";
import type { Clock } from "../../env/clock.ts";
import type { HttpClient } from "../../env/http.ts";
import { outboundClient } from "../../env/outbound.ts";
import type { S3Access } from "./s3.ts";

export const testAccess: S3Access = {
  endpoint: "https://store.test",
  region: "us-east-1",
  accessKeyId: "key",
  secretAccessKey: "secret",
};

export interface RecordedRequest {
  readonly method: string;
  readonly url: URL;
  readonly headers: Headers;
}

export const s3Failure = (status: number, code: string, message = code, headers: Record<string, string> = {}) =>
  new Response(`<Error><Code>${code}</Code><Message>${message}</Message></Error>`, { status, headers });

/** Escapes text like Go's XML encoder. */
const escapeText = (text: string) => text.replace(/[&'"<>]/g, (character) => `&#${character.charCodeAt(0)};`);

export class TestBucket {
  /** All object versions, oldest first. A version without a body is a delete marker. */
  versions: { readonly key: string; readonly id: string; readonly body?: Uint8Array<ArrayBuffer> }[] = [];
  isVersioned = false;
  readonly requests: RecordedRequest[] = [];
  /** The retry delays that the client requested. They are recorded, but not waited for. */
  readonly delaysMs: number[] = [];
  /**
   * Called for every request. Return a response to bypass the bucket, or undefined to let the bucket handle the
   * request.
   */
  intercept: (request: RecordedRequest) => Response | undefined = () => undefined;
  readonly #uploadedParts: Uint8Array[] = [];

  readonly #clock: Clock = {
    now: () => 0,
    monotonicMs: () => 0,
    schedule: (delayMs, callback) => {
      // Retry delays fire immediately. Longer timers are request timeouts, and never fire.
      const isRetryDelay = delayMs <= 60_000;
      if (isRetryDelay) {
        this.delaysMs.push(delayMs);
        queueMicrotask(callback);
      }
      return { cancel() {} };
    },
  };

  readonly httpClient: HttpClient = outboundClient({
    clock: this.#clock,
    random: { fraction: () => 0 },
    transport: async (url, { method = "GET", headers, body }) => {
      const request = { method, url: new URL(url), headers: new Headers(headers) };
      this.requests.push(request);
      return this.intercept(request) ?? this.#serve(request, new Uint8Array(await new Response(body).arrayBuffer()));
    },
  });

  /** The keys that a listing shows. */
  keys(): string[] {
    return [...new Set(this.versions.map(({ key }) => key))]
      .filter((key) => this.#currentBody(key) !== undefined)
      .sort();
  }

  put(key: string, body = new Uint8Array(1)): void {
    if (!this.isVersioned) this.versions = this.versions.filter((version) => version.key !== key);
    this.versions.push({
      key,
      id: this.isVersioned ? `v${this.requests.length}.${this.versions.length}` : "null",
      body,
    });
  }

  #currentBody(key: string) {
    return this.versions.findLast((version) => version.key === key)?.body;
  }

  #serve({ method, url, headers }: RecordedRequest, body: Uint8Array<ArrayBuffer>): Response {
    const key = decodeURIComponent(
      url.pathname
        .split("/")
        .slice(url.host === "store.test" ? 2 : 1)
        .join("/"),
    );
    const query = url.searchParams;
    if (key === "") return this.#list(query);
    if (body.length > 0 && headers.get("content-md5") !== createHash("md5").update(body).digest("base64"))
      return s3Failure(400, "InvalidRequest", "Content-MD5 is required with Object Lock");
    if (query.has("uploads")) return new Response("<Result><UploadId>u&amp;1</UploadId></Result>");
    if (query.has("uploadId") && query.get("uploadId") !== "u&1") return s3Failure(400, "InvalidArgument");
    if (query.has("partNumber")) this.#uploadedParts[Number(query.get("partNumber")) - 1] = body;
    else if (method === "POST") this.put(key, new Uint8Array(Buffer.concat(this.#uploadedParts)));
    else if (method === "PUT") this.put(key, body);
    else if (method === "GET")
      return this.#currentBody(key) ? new Response(this.#currentBody(key)) : s3Failure(404, "NoSuchKey");
    else if (this.isVersioned && !query.has("versionId")) {
      this.versions.push({ key, id: `marker${this.requests.length}` });
      return new Response("", { headers: { "x-amz-delete-marker": "true" } });
    } else
      this.versions = this.versions.filter(
        (version) => version.key !== key || version.id !== (query.get("versionId") ?? "null"),
      );
    return new Response("");
  }

  /** Lists two keys per page, to exercise pagination. */
  #list(query: URLSearchParams): Response {
    const prefix = query.get("prefix") ?? "";
    if (query.has("versions")) {
      const entries = this.versions
        .filter(({ key }) => key.startsWith(prefix))
        .map(({ key, id, body }) => {
          const element = body === undefined ? "DeleteMarker" : "Version";
          return `<${element}><Key>${escapeText(key)}</Key><VersionId>${id}</VersionId></${element}>`;
        });
      return new Response(`<ListVersionsResult>${entries.join("")}</ListVersionsResult>`);
    }
    const remainingKeys = this.keys().filter(
      (key) => key.startsWith(prefix) && key > (query.get("continuation-token") ?? ""),
    );
    const page = remainingKeys.slice(0, 2).map(escapeText);
    const entries = page.map((key) => `<Contents><Key>${key}</Key><Size>1</Size></Contents>`).join("");
    const paginationXml = `<IsTruncated>${remainingKeys.length > 2}</IsTruncated><NextContinuationToken>${page[1]}</NextContinuationToken>`;
    return new Response(`<ListBucketResult xmlns="s3">${paginationXml}${entries}</ListBucketResult>`);
  }
}
