import { nginxPrefix } from "../ingress_classes.ts";

export interface UnusedAnnotations {
  /** Annotations that have no effect, with the reason where there is one. */
  readonly ignored: readonly string[];
  /** Annotations that restrict access and cannot be enforced. */
  readonly missingGuards: readonly string[];
}

/** About how nginx itself works: without them all is well too. */
const meaningless: ReadonlySet<string> = new Set([
  "client-body-buffer-size",
  "connection-proxy-header",
  "enable-access-log",
  "enable-rewrite-log",
  "http2-push-preload",
  "load-balance",
  "proxy-buffer-size",
  "proxy-buffering",
  "proxy-buffers-number",
  "proxy-busy-buffers-size",
  "proxy-http-version",
  "proxy-max-temp-file-size",
  "proxy-next-upstream",
  "proxy-next-upstream-timeout",
  "proxy-next-upstream-tries",
  "proxy-request-buffering",
  "proxy-send-timeout",
  "service-upstream",
  "upstream-hash-by",
  "websocket-services",
]);
const guards: ReadonlySet<string> = new Set([
  "auth-signin",
  "auth-tls-secret",
  "auth-tls-verify-client",
  "auth-url",
  "denylist-source-range",
  "enable-global-auth",
]);
/** Lines of nginx' own configuration: those with one of these words keep people out. */
const snippets: ReadonlySet<string> = new Set(["configuration-snippet", "server-snippet"]);
const guardingWords = /\b(deny|allow|auth_basic|auth_request|auth_jwt|satisfy|return\s+4\d\d)\b/;
/** Traefik's filters are objects of their own, which nobody here reads: passwords and lists of addresses are among them. */
const traefikFilters = "traefik.ingress.kubernetes.io/router.middlewares";

/** The annotations of one Ingress. Names are given without the prefix of ingress-nginx. `rest` reports those that no parser took. */
export class Annotations {
  readonly #values: Readonly<Record<string, string>>;
  readonly #left: Set<string>;
  readonly #ignored: string[] = [];
  readonly #guards: string[] = [];

  constructor(annotations: Readonly<Record<string, string>>) {
    this.#values = annotations;
    const names = Object.keys(annotations).filter((name) => name.startsWith(nginxPrefix));
    this.#left = new Set(names.map((name) => name.slice(nginxPrefix.length)));
  }

  peek(name: string): string | undefined {
    return this.#values[`${nginxPrefix}${name}`]?.trim() || undefined;
  }

  take(name: string): string | undefined {
    this.#left.delete(name);
    return this.peek(name);
  }

  read<T>(name: string, reader: (text: string) => T | undefined): T | undefined {
    const text = this.take(name);
    if (text === undefined) return undefined;
    const value = reader(text);
    if (value === undefined) this.#ignored.push(`${nginxPrefix}${name} (cannot be read: ${JSON.stringify(text)})`);
    return value;
  }

  flag(name: string): boolean | undefined {
    return this.read(name, (text) => ({ true: true, false: false })[text.toLowerCase()]);
  }

  /** The value cannot be honoured. The Ingress is served without it, and an event gives the reason. */
  ignore(name: string, reason: string): void {
    this.#left.delete(name);
    this.#ignored.push(`${nginxPrefix}${name} (${reason})`);
  }

  /** The annotation restricts access and cannot be enforced, so the Ingress is not served. */
  guard(name: string, reason?: string): void {
    this.#left.delete(name);
    this.#guards.push(`${nginxPrefix}${name}${reason === undefined ? "" : ` (${reason})`}`);
  }

  rest(): UnusedAnnotations {
    if (this.#values[traefikFilters]?.trim()) this.#guards.push(traefikFilters);
    for (const name of [...this.#left]) {
      if (name.startsWith("canary-")) this.#left.delete(name);
      else if (snippets.has(name) && guardingWords.test(this.peek(name) ?? "")) this.guard(name);
      else if (guards.has(name) && this.peek(name) !== "false" && this.peek(name) !== "off") this.guard(name);
      else if (meaningless.has(name) || guards.has(name)) this.#left.delete(name);
    }
    return {
      ignored: [...this.#ignored, ...[...this.#left].map((name) => `${nginxPrefix}${name}`)].sort(),
      missingGuards: this.#guards.sort(),
    };
  }
}
