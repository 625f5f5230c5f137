/**
 * Proxied pages assume that they are at the root of their host. As in Kubernetes, the proxy's path is prepended to
 * redirect locations and to HTML links that start with "/".
 */
import { pipeline, Readable } from "node:stream";
import { bodyChunks, type RelayedResponse } from "../../../env/http.ts";

export interface RewriteContext {
  /** "/api/v1/namespaces/default/pods/web/proxy" */
  readonly prefix: string;
  /** "10.42.0.7:8080": links to it are links to the page's own host. */
  readonly host: string;
  /** As the client called this server. */
  readonly askedHost: string;
}

/** Attributes of HTML that hold an address. */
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

export function rewriteLink(link: string, { prefix, host, askedHost }: RewriteContext): string {
  const [, authority, rest = ""] = /^(?:(?:https?:)?\/\/([^/?#]*))?(.*)$/is.exec(link) ?? [];
  const elsewhere = authority !== undefined && authority !== host && authority !== askedHost;
  const path = authority !== undefined && rest === "" ? "/" : rest;
  if (elsewhere || !path.startsWith("/")) return link;
  const within = path === prefix || path.startsWith(`${prefix}/`);
  return within ? path : prefix + path;
}

export async function rewriteResponse(answer: RelayedResponse, context: RewriteContext): Promise<RelayedResponse> {
  const { headers, body } = answer;
  // Pages are now of this server's origin: what their own server allows others does not hold for it.
  for (const name of [...headers.keys()]) if (name.startsWith("access-control-")) headers.delete(name);
  const location = headers.get("location");
  if (location !== null) {
    headers.set("location", rewriteLink(location, context));
    return answer;
  }
  const type = (headers.get("content-type") ?? "").split(";")[0]?.trim().toLowerCase();
  if (type !== "text/html" || body === null || headers.has("content-encoding")) return answer;
  headers.delete("content-length");
  headers.delete("etag");
  return { ...answer, body: await rewriteHtml(body, context) };
}

async function rewriteHtml(
  html: ReadableStream<Uint8Array>,
  context: RewriteContext,
): Promise<ReadableStream<Uint8Array<ArrayBuffer>>> {
  // Loaded for the first page: few look at pages through the API.
  const { RewritingStream } = await import("parse5-html-rewriting-stream");
  const rewriting = new RewritingStream();
  rewriting.on("startTag", (tag, raw) => {
    const names = linkAttributes[tag.tagName] ?? [];
    let changed = false;
    for (const attribute of tag.attrs) {
      if (!names.includes(attribute.name)) continue;
      const value = rewriteLink(attribute.value, context);
      changed ||= value !== attribute.value;
      attribute.value = value;
    }
    if (changed) rewriting.emitStartTag(tag);
    else rewriting.emitRaw(raw);
  });
  const chunks = pipeline(Readable.from(asLatin1(html)), rewriting, () => undefined)[Symbol.asyncIterator]();
  return new ReadableStream<Uint8Array<ArrayBuffer>>({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(new Uint8Array(Buffer.from(String(value), "latin1")));
    },
    cancel: () => void rewriting.destroy(),
  });
}

/** A character a byte, and back again: whatever the page's encoding is, its bytes stay as they are. */
async function* asLatin1(body: ReadableStream<Uint8Array>): AsyncGenerator<string> {
  for await (const chunk of bodyChunks(body)) yield Buffer.from(chunk).toString("latin1");
}
