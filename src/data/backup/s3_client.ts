/**
 * Sends signed requests to one bucket of an S3-compatible store. The HTTP client applies timeouts and retries. The
 * signing library is loaded on first use.
 */
import { createHash } from "node:crypto";
import { bodyChunks, type HttpClient } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { firstText, parseXmlRoot, type XmlElement } from "../../lib/xml/elements.ts";
import { BackupError } from "./backup_error.ts";

export interface S3Access {
  /** The store's URL without the bucket, such as "https://s3.example.com:9000". */
  readonly endpoint: string;
  readonly region: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
  /** Whether the bucket goes into the path or the host name. Default: "path". */
  readonly addressingStyle?: "path" | "virtual" | "auto" | undefined;
  /** The CA certificate to verify the store with, in PEM format. Default: the system's CAs. */
  readonly caPem?: string | undefined;
}

export interface S3Request {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** Absent for a request about the bucket. */
  readonly key?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array<ArrayBuffer> | string;
  /** If true, the request is sent even after the operation was cancelled. */
  readonly isCleanup?: boolean;
}

/** An error response from the store. */
export class S3Error extends BackupError {
  readonly status: number;
  /** The S3 error code, such as "AccessDenied", or "" if the response had no code. */
  readonly code: string;
  readonly reason: string;

  constructor(message: string, status: number, code: string, reason: string) {
    super(message);
    this.status = status;
    this.code = code;
    this.reason = reason;
  }

  /** Each store has its own code. Backblaze B2 has none, and says "storage cap exceeded". */
  override get isFull(): boolean {
    return (
      this.status === 507 || /QuotaExceeded|StorageFull/.test(this.code) || /storage cap exceeded/i.test(this.reason)
    );
  }
}

/**
 * The timeout for uploading one part. It is long enough for 16 MiB at 200 kbit/s, and shorter than the 15 minutes for
 * which a signature is valid.
 */
const uploadTimeoutMs = 12 * 60_000;
/**
 * S3 can report these transient errors with status 200 or 400. The HTTP client does not retry those statuses, so `send`
 * retries them.
 */
const transientCodes = new Set(["RequestTimeout", "InternalError", "SlowDown", "BadDigest", "IncompleteBody"]);
const maxAttempts = 3;
/** Providers that require virtual-hosted style, or have deprecated path style. */
const virtualHostedProviders = /^s3[.-].*amazonaws\.com(\.cn)?$|^oss-.*\.aliyuncs\.com$|^cos\..*\.myqcloud\.com$/;

const encode = (text: string) =>
  encodeURIComponent(text).replace(/[!'()*]/g, (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`);

/** The bucket's URL, without a trailing slash. */
export function bucketUrl({ endpoint, addressingStyle = "path" }: S3Access, bucket: string): string {
  const url = URL.canParse(endpoint) ? new URL(endpoint) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol))
    throw new BackupError(`AWS_ENDPOINT_URL is "${endpoint}": use a URL such as https://s3.example.com`);
  const base = url.pathname.replace(/\/+$/, "");
  // In "auto" mode, use path style if the bucket name has dots, because the provider's wildcard certificate would not
  // match the host name.
  const isDnsLabel = /^[a-z0-9]([a-z0-9-]*[a-z0-9])?$/.test(bucket);
  const isVirtual =
    addressingStyle === "virtual" ||
    (addressingStyle === "auto" && isDnsLabel && virtualHostedProviders.test(url.hostname));
  if (!isVirtual) return `${url.origin}${base}/${encode(bucket)}`;
  if (!/^[a-z0-9.-]+$/.test(bucket) || /^[\d.]+$|^\[/.test(url.hostname))
    throw new BackupError(
      `"${bucket}.${url.hostname}" is not a host name, so virtual-hosted style cannot work: set AWS_S3_ADDRESSING_STYLE=path`,
    );
  return `${url.protocol}//${bucket}.${url.host}${base}`;
}

export class S3Client {
  readonly #httpClient: HttpClient;
  readonly #bucket: string;
  readonly #access: S3Access;
  readonly #url: string;
  readonly #signal: AbortSignal | undefined;

  constructor(httpClient: HttpClient, bucket: string, access: S3Access, signal?: AbortSignal) {
    this.#httpClient = httpClient;
    this.#bucket = bucket;
    this.#access = access;
    this.#url = bucketUrl(access, bucket);
    this.#signal = signal;
  }

  /** Sends a request. Throws S3Error for an error response, and BackupError if there is no response. */
  async send(request: S3Request): Promise<{ readonly headers: Headers; readonly text: string }> {
    for (let attempt = 1; ; attempt++) {
      const response = await this.#fetch(request, false);
      const text = await response.text();
      // CompleteMultipartUpload can fail after it has sent status 200.
      if (response.ok && !text.includes("<Error>")) return { headers: response.headers, text };
      const error = this.#errorOf(request, response, text);
      const isTransient = transientCodes.has(error.code) && (response.ok || response.status === 400);
      if (!isTransient || attempt === maxAttempts) throw error;
    }
  }

  async *download(key: string): AsyncGenerator<Uint8Array> {
    const request = { method: "GET", key } as const;
    const response = await this.#fetch(request, true);
    if (!response.ok) throw this.#errorOf(request, response, await response.text().catch(() => ""));
    try {
      yield* bodyChunks(response.body);
    } catch (cause) {
      throw new BackupError(`${this.#describe(request)} was interrupted: ${describeError(cause)}`);
    }
  }

  async #fetch(request: S3Request, streamsResponse: boolean): Promise<Response> {
    const { method, key, query = {}, body, isCleanup } = request;
    const { endpoint, region, accessKeyId, secretAccessKey, sessionToken, caPem } = this.#access;
    const path = key === undefined ? "" : `/${key.split("/").map(encode).join("/")}`;
    const search = Object.entries(query).map(([name, value]) => `${name}=${encode(value)}`);
    const { AwsV4Signer } = await import("aws4fetch");
    const signed = await new AwsV4Signer({
      service: "s3",
      method,
      url: `${this.#url}${path}${search.length === 0 ? "" : `?${search.join("&")}`}`,
      // Buckets with Object Lock reject uploads without a checksum. Content-MD5 is the only checksum that every store
      // accepts.
      headers: body === undefined ? {} : { "content-md5": createHash("md5").update(body).digest("base64") },
      region,
      accessKeyId,
      secretAccessKey,
      ...(sessionToken === undefined ? {} : { sessionToken }),
    }).sign();
    try {
      return await this.#httpClient.fetch(signed.url.href, {
        method,
        headers: signed.headers,
        isExternal: true,
        redirect: "manual",
        // Retry POST requests too. Starting or completing a multipart upload twice is safe: at worst, an empty
        // multipart upload is left behind.
        limits: {
          retry: "always",
          stream: streamsResponse,
          ...(body === undefined ? {} : { totalMs: uploadTimeoutMs }),
        },
        ...(this.#signal === undefined || isCleanup ? {} : { signal: this.#signal }),
        ...(caPem === undefined ? {} : { tls: { caPem } }),
        ...(body === undefined ? {} : { body }),
      });
    } catch (cause) {
      throw new BackupError(
        `${endpoint} did not respond to ${this.#describe(request)} (check the address, and that the store is up)`,
        { cause },
      );
    }
  }

  #errorOf(request: S3Request, { status, headers }: Response, text: string): S3Error {
    const { endpoint, region } = this.#access;
    const xml = xmlOf(text);
    const code = firstText(xml, "Code");
    const reason = firstText(xml, "Message") || code || "no reason given";
    const bucketRegion = headers.get("x-amz-bucket-region") ?? firstText(xml, "Region");
    const hint =
      bucketRegion !== "" && bucketRegion !== region
        ? ` (the bucket is in ${bucketRegion}: check AWS_REGION and AWS_ENDPOINT_URL)`
        : "";
    return new S3Error(
      `${endpoint} rejected ${this.#describe(request)}: ${status}, ${reason}${hint}`,
      status,
      code,
      reason,
    );
  }

  #describe({ method, key }: S3Request): string {
    return `${method} s3://${this.#bucket}${key === undefined ? "" : `/${key}`}`;
  }
}

/** Returns undefined for a body that is not XML, such as a proxy's error page. */
export function xmlOf(body: string): XmlElement | undefined {
  try {
    return parseXmlRoot(body);
  } catch {
    return undefined;
  }
}
