/** Reads the passwords and allow-lists that the proxy uses. See "In force" in DESIGN.md. */
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList } from "../../../client/rest/object.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { fieldOf } from "../../../lib/record.ts";
import { everyDomain } from "../../compose/syntax/domain_text.ts";
import { ingressRulesOf } from "../objects/fields.ts";
import { lastApplied } from "../patch/last_applied.ts";
import type { DeploymentId } from "../record/record.ts";
import { readRecord } from "../record/store.ts";
import type { AppSettings } from "./schema.ts";

export type Protections = Pick<AppSettings, "passwords" | "allowFrom">;
type ByDomain = Readonly<Record<string, string>>;

/** What was added by hand is not a setting of the app. */
const optionOf = (ingress: AnyObject, name: string) =>
  fieldOf(lastApplied(ingress), "metadata", "annotations", `nginx.ingress.kubernetes.io/${name}`);

/** Returns the lines of the app's own Secret, if `secret` names that Secret. */
export async function readUsers(
  api: RestClient,
  namespace: string,
  ingress: AnyObject,
  secret: unknown,
): Promise<string | undefined> {
  const name = `${ingress.metadata?.name}-users`;
  if (secret !== name) return undefined;
  const users = fieldOf(await findObject(api, resourcePath(secretKind, namespace, name)), "data", "auth");
  return typeof users === "string" ? Buffer.from(users, "base64").toString() : undefined;
}

/** Spells the hosts' values as a setting, with the keys of `known` where they fit. */
export function settingOf(values: ReadonlyMap<string, string | undefined>, known: ByDomain = {}): ByDomain | undefined {
  const hosts = [...values];
  const others = new Set(hosts.filter(([host]) => !Object.hasOwn(known, host)).map(([, value]) => value));
  const [only = known[everyDomain]] = others;
  const shared = others.size > 1 || hosts.some(([, value]) => value === undefined) ? undefined : only;
  const entries = hosts.flatMap(([host, value]) =>
    value !== undefined && (value !== shared || Object.hasOwn(known, host)) ? [[host, value] as const] : [],
  );
  if (shared !== undefined) entries.unshift([everyDomain, shared]);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

export async function readIngresses(api: RestClient, id: DeploymentId): Promise<AnyObject[]> {
  const [record, { items }] = await Promise.all([readRecord(api, id), readAnyList(api, ingressKind, id.namespace, {})]);
  return items.filter(({ metadata }) =>
    record?.objects.some(({ kind, name }) => kind === ingressKind.kind && name === metadata?.name),
  );
}

/** A host without paths is closed, or has moved to another Ingress. */
export const servedHostsOf = (ingress: AnyObject): string[] =>
  ingressRulesOf(ingress).flatMap(({ host, http }) => (http === undefined ? [] : String(host)));

/** `known` are the settings of the last complete release. They are returned if the app has no Ingress. */
export async function readLiveProtections(api: RestClient, id: DeploymentId, known: Protections): Promise<Protections> {
  const passwords = new Map<string, string | undefined>();
  const allowFrom = new Map<string, string | undefined>();
  for (const ingress of await readIngresses(api, id)) {
    const users = await readUsers(api, id.namespace, ingress, optionOf(ingress, "auth-secret"));
    const ranges = optionOf(ingress, "allowlist-source-range");
    for (const host of servedHostsOf(ingress)) {
      passwords.set(host, users);
      allowFrom.set(host, typeof ranges === "string" ? ranges : undefined);
    }
  }
  if (passwords.size === 0) return known;
  return { passwords: settingOf(passwords, known.passwords), allowFrom: settingOf(allowFrom, known.allowFrom) };
}
