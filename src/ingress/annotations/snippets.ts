/**
 * Parses snippets of nginx configuration, and decides whether a snippet can be ignored without weakening access
 * control.
 */

export interface Directive {
  readonly name: string;
  /** The arguments, with quotes removed. */
  readonly args: readonly string[];
  readonly block?: readonly Directive[];
}

/**
 * Matches one token. As in nginx, quotes, "#" and "}" are special only at the start of a token, and "${name}" does not
 * open a block.
 */
const tokenPattern = /\s+|#[^\n]*|([;{}])|"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|((?!["'])(?:\$\{|\\.|[^\s;{\\])+)/gsy;

/**
 * Parses a snippet into directives. Returns undefined if quotes or braces are unbalanced. The last semicolon is
 * optional.
 */
export function parseSnippet(text: string): Directive[] | undefined {
  const topLevelDirectives: Directive[] = [];
  const openBlocks = [topLevelDirectives];
  let tokens: string[] = [];
  let parsedLength = 0;
  const finishDirective = (block?: Directive[]) => {
    const [name = "", ...args] = tokens;
    openBlocks.at(-1)?.push({ name, args, ...(block === undefined ? {} : { block }) });
    if (block !== undefined) openBlocks.push(block);
    tokens = [];
  };
  for (const [matchedText, punctuation, doubleQuoted, singleQuoted, bare] of text.matchAll(tokenPattern)) {
    parsedLength += matchedText.length;
    const value = doubleQuoted ?? singleQuoted ?? bare;
    if (value !== undefined) tokens.push(value.replace(/\\(["'\\])/g, "$1"));
    else if (punctuation === "}") {
      if (tokens.length > 0 || openBlocks.length === 1) return undefined;
      openBlocks.pop();
    } else if (punctuation !== undefined) {
      if (tokens.length === 0 || openBlocks.length > maxDepth) return undefined;
      finishDirective(punctuation === "{" ? [] : undefined);
    }
  }
  if (parsedLength < text.length || openBlocks.length > 1) return undefined;
  if (tokens.length > 0) finishDirective();
  return topLevelDirectives;
}

const maxDepth = 32;

/**
 * The directives that are safe to ignore. They change headers, logging, compression, caching or tuning, but not which
 * requests reach the backend.
 */
export const ignorableDirectives: readonly string[] = `
  access_log add_header add_trailer brotli brotli_* charset chunked_transfer_encoding client_body_buffer_size
  client_body_timeout client_header_buffer_size client_header_timeout client_max_body_size default_type error_log etag
  expires grpc_connect_timeout grpc_read_timeout grpc_send_timeout gzip gzip_* http2_push_preload keepalive_requests
  keepalive_timeout large_client_header_buffers log_not_found more_clear_headers more_set_headers port_in_redirect
  proxy_buffer_size proxy_buffering proxy_buffers proxy_busy_buffers_size proxy_cache proxy_cache_* proxy_connect_timeout
  proxy_cookie_* proxy_hide_header proxy_http_version proxy_ignore_headers proxy_max_temp_file_size proxy_next_upstream
  proxy_next_upstream_* proxy_no_cache proxy_pass_header proxy_read_timeout proxy_redirect proxy_request_buffering
  proxy_send_timeout proxy_socket_keepalive rewrite_log send_timeout sendfile server_tokens sub_filter sub_filter_*
  tcp_nodelay tcp_nopush underscores_in_headers`
  .trim()
  .split(/\s+/);

const identityHeader =
  /auth|user|mail|group|role|admin|tenant|token|secret|key|cert|client|verif|remote|internal|cookie/i;
const identityVariable = /\$\{?(ssl_client|remote_user|upstream_http|jwt_|auth)/i;
const transportHeader = /^(connection|upgrade|accept-encoding|sec-websocket-.*)$/i;
/** The variables that ingress-nginx uses to route a request. Setting one of them can change where the request goes. */
const routingVariable = /^\$(proxy_|pass_|service_|best_http_host|target|namespace|ingress_name|location_path|args$)/;

/**
 * Whether a directive that sets this request header may be a security measure. That is the case if the header
 * identifies the client, or if the value is empty, which strips the header. If such a directive were ignored, a client
 * could forge the header.
 */
export function isSecurityHeader(name: string, value: string): boolean {
  return !transportHeader.test(name) && (value === "" || identityHeader.test(name) || identityVariable.test(value));
}

function isSafeToIgnore({ name, args, block }: Directive): boolean {
  // `if` is the only kind of block that may be ignored. A `location` block is unsafe even if it is empty, because it
  // keeps requests for its path away from the backend.
  if (block !== undefined) return name === "if" && block.every(isSafeToIgnore);
  const [first = "", second = ""] = args;
  if (name === "proxy_set_header" || name === "grpc_set_header") return !isSecurityHeader(first, second);
  if (name === "set") return !routingVariable.test(first);
  return ignorableDirectives.some((known) =>
    known.endsWith("*") ? name.startsWith(known.slice(0, -1)) : name === known,
  );
}

/** Returns why the snippet may restrict access, or undefined if all of its directives are safe to ignore. */
export function snippetRisk(text: string): string | undefined {
  const directives = parseSnippet(text);
  if (directives === undefined) return "it cannot be parsed";
  const riskyDirectiveNames = (directive: Directive): string[] => {
    if (isSafeToIgnore(directive)) return [];
    const { name, args, block } = directive;
    if (name === "if" && block !== undefined) return block.flatMap(riskyDirectiveNames);
    return [name.endsWith("_set_header") ? `${name} ${args[0] ?? ""}` : name];
  };
  const names = [...new Set(directives.flatMap(riskyDirectiveNames))];
  return names.length === 0 ? undefined : `it contains ${names.map((name) => JSON.stringify(name)).join(", ")}`;
}
