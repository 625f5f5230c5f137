/**
 * Rewrites links in proxied responses. A proxied page assumes that it is served at the root of its host. So, as in
 * Kubernetes, the proxy path is prepended to redirect locations and to HTML links that start with "/".
 */
import { pipeline, Readable } from "node:stream";
import { bodyChunks, type RelayedResponse } from "../../../env/http.ts";

export interface RewriteContext {
  /** The proxy path, such as "/api/v1/namespaces/default/pods/web/proxy". */
  readonly prefix: string;
  /** The upstream host, such as "10.42.0.7:8080". Links to it are rewritten. */
  readonly upstreamHost: string;
  /** The host that the client used to reach this server. */
  readonly requestHost: string;
}

/** HTML attributes that contain a URL, by element. */
const linkAttributes: Readonly<Record<string, readonly string[]>> = {
  a: ["href"],
  area: ["href"],
  audio: ["src"],
  base: ["href"],
  blockquote: ["cite"],
  body: ["background"],
  button: ["formaction"],
  del: ["cite"],
  embed: ["src"],
  form: ["action"],
  frame: ["longdesc", "src"],
  iframe: ["longdesc", "src"],
  img: ["longdesc", "src", "usemap"],
  input: ["formaction", "src", "usemap"],
  ins: ["cite"],
  link: ["href"],
  object: ["codebase", "data", "usemap"],
  q: ["cite"],
  script: ["src"],
  source: ["src"],
  track: ["src"],
  video: ["poster", "src"],
};

export function rewriteLink(link: string, { prefix, upstreamHost, requestHost }: RewriteContext): string {
  const [, linkHost, rest = ""] = /^(?:(?:https?:)?\/\/([^/?#]*))?(.*)$/is.exec(link) ?? [];
  const isOtherHost = linkHost !== undefined && linkHost !== upstreamHost && linkHost !== requestHost;
  const path = linkHost !== undefined && rest === "" ? "/" : rest;
  if (isOtherHost || !path.startsWith("/")) return link;
  const hasPrefix = path === prefix || path.startsWith(`${prefix}/`);
  return hasPrefix ? path : prefix + path;
}

export async function rewriteResponse(response: RelayedResponse, context: RewriteContext): Promise<RelayedResponse> {
  const { headers, body } = response;
  // The page is served from this server's origin, so the upstream's CORS headers must not apply.
  for (const name of [...headers.keys()]) if (name.startsWith("access-control-")) headers.delete(name);
  const location = headers.get("location");
  if (location !== null) {
    headers.set("location", rewriteLink(location, context));
    return response;
  }
  const type = (headers.get("content-type") ?? "").split(";")[0]?.trim().toLowerCase();
  if (type !== "text/html" || body === null || headers.has("content-encoding")) return response;
  headers.delete("content-length");
  headers.delete("etag");
  return { ...response, body: await rewriteHtml(body, context) };
}

async function rewriteHtml(
  html: ReadableStream<Uint8Array>,
  context: RewriteContext,
): Promise<ReadableStream<Uint8Array<ArrayBuffer>>> {
  // Loaded lazily, because HTML pages are rarely proxied.
  const { RewritingStream } = await import("parse5-html-rewriting-stream");
  const rewriter = new RewritingStream();
  rewriter.on("startTag", (tag, raw) => {
    const names = linkAttributes[tag.tagName] ?? [];
    let changed = false;
    for (const attribute of tag.attrs) {
      if (!names.includes(attribute.name)) continue;
      const value = rewriteLink(attribute.value, context);
      changed ||= value !== attribute.value;
      attribute.value = value;
    }
    if (changed) rewriter.emitStartTag(tag);
    else rewriter.emitRaw(raw);
  });
  const chunks = pipeline(Readable.from(asLatin1(html)), rewriter, () => undefined)[Symbol.asyncIterator]();
  return new ReadableStream<Uint8Array<ArrayBuffer>>({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(new Uint8Array(Buffer.from(String(value), "latin1")));
    },
    cancel: () => void rewriter.destroy(),
  });
}

/**
 * Decodes the body as Latin-1, which maps each byte to one character. That preserves the page's bytes, regardless of
 * its real encoding.
 */
async function* asLatin1(body: ReadableStream<Uint8Array>): AsyncGenerator<string> {
  for await (const chunk of bodyChunks(body)) yield Buffer.from(chunk).toString("latin1");
}
