import type { HttpFilter } from "../http_state.ts";
import { closed } from "./closing.ts";
import type { AnnotationContext } from "./context.ts";
import type { Annotations } from "./reader.ts";
import { words } from "./values.ts";

/** The filters that decide which clients an Ingress serves, in the order in which they run. */
export function accessFilters(given: Annotations, context: AnnotationContext): HttpFilter[] {
  const filters: HttpFilter[] = [];
  const sources = given.take("whitelist-source-range") ?? given.take("allowlist-source-range");
  if (sources !== undefined) filters.push({ type: "sources", allowed: words(sources) });
  const basicAuth = basicAuthOf(given);
  if (basicAuth !== undefined) filters.push(basicAuthFilter(basicAuth, context));
  return filters;
}

interface BasicAuthSettings {
  readonly secret: string;
  readonly realm: string;
}

function basicAuthOf(given: Annotations): BasicAuthSettings | undefined {
  const [type, secret, realm = ""] = [given.peek("auth-type"), given.take("auth-secret"), given.take("auth-realm")];
  // Its other form, a Secret with a key a user, and digests are not known; nobody gets in by mistake.
  if (type !== undefined && type !== "basic") given.guard("auth-type");
  else given.take("auth-type");
  if ((given.take("auth-secret-type") ?? "auth-file") !== "auth-file") given.guard("auth-secret-type");
  return type === "basic" ? { secret: secret ?? "", realm } : undefined;
}

function basicAuthFilter(
  { secret: named, realm }: BasicAuthSettings,
  { ingress, objects, report }: AnnotationContext,
): HttpFilter {
  const [namespace = "", name = ""] = named.includes("/") ? named.split("/") : [ingress.metadata.namespace, named];
  const file = objects.secret(namespace, name)?.data?.auth;
  if (file === undefined) {
    report("NotServed", `nothing is served: Secret "${name}" with the key "auth", a file of htpasswd, is missing`);
    return closed;
  }
  const users = Buffer.from(file, "base64").toString().split(/\r?\n/);
  return { type: "basicAuth", realm, users: users.filter((line) => line.includes(":")) };
}
