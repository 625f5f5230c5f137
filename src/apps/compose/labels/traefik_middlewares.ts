/** Converts the labels of Traefik's middlewares to the specs that Middleware objects have. */
import { createHash } from "node:crypto";
import * as z from "zod/mini";
import { ignoredMiddlewareTypes, middlewareSchemas, readMiddleware } from "../../../kinds/traefik/middleware.ts";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";

/** The keys are in lower case. */
export type Labels = ReadonlyMap<string, string>;

export interface LabelMiddleware {
  /** Such as "login@docker". */
  readonly name: string;
  readonly type: string;
  readonly spec: Readonly<Record<string, unknown>>;
  /** The Secret that the spec names, and its htpasswd file. */
  readonly secret?: { readonly name: string; readonly users: string };
  /** Why a route with this middleware cannot be served. */
  readonly problem?: string | undefined;
}

const unrestrictingTypes =
  /^(chain|compress|redirect(scheme|regex)|headers|(strip|add)prefix(regex)?|replacepath(regex)?|retry|buffering|errors|circuitbreaker|contenttype)$/i;

export const mayRestrictAccess = ({ type }: LabelMiddleware): boolean => !unrestrictingTypes.test(type);

export const qualifiedName = (name: string): string => (name.includes("@") ? name : `${name}@docker`).toLowerCase();

const listOf = (text: string) => text.split(",").flatMap((item) => item.trim() || []);

/** Returns the named middlewares, and those of their chains. `secretPrefix` starts the names of Secrets. */
export function labelMiddlewares(
  names: readonly string[],
  labelsOfAllServices: readonly Labels[],
  secretPrefix: string,
): LabelMiddleware[] {
  const found = new Map<string, LabelMiddleware>();
  const visit = (name: string, chains: readonly string[]) => {
    const known = found.get(name);
    if (known !== undefined) {
      if (chains.includes(name)) found.set(name, { ...known, problem: `the chain ${shortName(name)} contains itself` });
      return;
    }
    const middleware = labelMiddleware(name, labelsOfAllServices, secretPrefix);
    found.set(name, middleware);
    for (const inner of listAt(middleware.spec, "chain", "middlewares"))
      visit(String(fieldOf(inner, "name")), [...chains, name]);
  };
  for (const name of names) visit(name, []);
  return [...found.values()];
}

export const shortName = (name: string) => name.replace(/@docker$/, "");

function labelMiddleware(name: string, labelsOfAllServices: readonly Labels[], secretPrefix: string): LabelMiddleware {
  const prefix = `traefik.http.middlewares.${shortName(name)}.`;
  const definitions = labelsOfAllServices
    .map((labels) =>
      [...labels].flatMap(([key, value]) => (key.startsWith(prefix) ? [[key.slice(prefix.length), value]] : [])),
    )
    .filter((entries) => entries.length > 0);
  const refused = (why: string, type = "") => ({
    name,
    type,
    spec: {},
    problem: `the middleware ${shortName(name)} ${why}`,
  });
  const [entries] = definitions;
  if (entries === undefined)
    return refused("is not defined in this project's labels (copy its definition there), and it may restrict access");
  if (new Set(definitions.map((one) => JSON.stringify(one.toSorted()))).size > 1)
    return refused("is defined differently by two services");
  const spec: Record<string, Record<string, unknown>> = Object.create(null);
  for (const [key = "", value = ""] of entries) {
    const [label = "", option, ...rest] = key.split(".");
    const type = spelling([...Object.keys(middlewareSchemas()), ...ignoredMiddlewareTypes], label);
    const shape = Object.hasOwn(middlewareSchemas(), type) ? (middlewareSchemas()[type]?.shape ?? {}) : {};
    const options: Record<string, unknown> = spec[type] ?? Object.create(null);
    spec[type] = options;
    if (option === undefined) continue;
    const field = spelling(Object.keys(shape), option);
    const inner = spelling(["insecureSkipVerify"], rest.join("."));
    const earlier = options[field];
    const candidates = readingsOf(value, field).map((one) =>
      inner ? { ...(isRecord(earlier) && earlier), [inner]: one } : one,
    );
    const schema = Object.hasOwn(shape, field) ? shape[field] : undefined;
    // An unknown option gets the last reading, so that "false" and "0" count as unset.
    options[field] = schema
      ? (candidates.find((one) => z.safeParse(schema, one).success) ?? candidates[field === "sourceRange" ? 1 : 0])
      : candidates.at(-1);
  }
  const type = Object.keys(spec).join();
  const { users = [], ...login } = spec.basicAuth ?? {};
  const lines = Array.isArray(users) ? users.map(String) : [`${users}`];
  const digest = createHash("sha256").update(`middleware ${name}`).digest("hex").slice(0, 8);
  const secret = spec.basicAuth && { name: `${secretPrefix}-${digest}-users`, users: `${lines.join("\n")}\n` };
  if (secret) spec.basicAuth = { ...login, secret: secret.name };
  const read = readMiddleware(spec);
  if ("problem" in read) return refused(`cannot be used: ${read.problem}`, type);
  if (secret && (lines.length === 0 || !lines.every((line) => /^[^:\s]+:[^:\s]+$/.test(line))))
    return refused("cannot be used: basicAuth.users is not a list of USER:HASH", type);
  return { name, type, spec, ...(secret && { secret }) };
}

/** Labels are case-insensitive. */
const spelling = (names: readonly string[], label: string) =>
  names.find((name) => name.toLowerCase() === label) ?? label;

/** A label's value is text, and the option's schema decides which of these it means. */
function readingsOf(text: string, option: string): unknown[] {
  if (option === "middlewares") return [listOf(text).map((name) => ({ name: qualifiedName(name) }))];
  return [
    text,
    listOf(text),
    ...(/^(true|false|[tf01])$/i.test(text) ? [/^[t1]/i.test(text)] : []),
    ...(/^-?\d+$/.test(text) ? [Number(text)] : []),
  ];
}
