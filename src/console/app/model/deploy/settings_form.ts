/**
 * An app's settings, other than its variables and profiles, while the user edits them. The form holds them as they are
 * stored, so a value that is not edited cannot change. The functions here are pure.
 */

import { objectName } from "../../../../apps/compose/project/names.ts";
import { databaseNames, databasesOf, databaseVolume } from "../../../../apps/compose/source_code/databases.ts";
import { backendText, domainTexts, entryText, parseDomainText } from "../../../../apps/compose/syntax/domain_text.ts";
import { withDomainEdits } from "../../../../apps/model/settings/domains.ts";
import type { AppSettings } from "../../../../apps/model/settings/schema.ts";

export type SettingsForm = Omit<AppSettings, "variables" | "profiles">;
type Name = keyof SettingsForm;
export type ListName = { [One in Name]-?: NonNullable<SettingsForm[One]> extends object ? One : never }[Name];

/** What a row or a control edits: one key of a list, or a whole setting. The list `domains` includes the main one. */
export type Entry = readonly [name: ListName, key: string] | readonly [name: Exclude<Name, ListName | "host">];

/** The type demands every setting, because a deploy from the console would remove one that the form lacks. */
const shapes: { readonly [One in Name]-?: One extends ListName ? "list" : "value" } = {
  port: "value",
  tls: "value",
  httpsRedirect: "value",
  requestLog: "value",
  probe: "value",
  startCommand: "value",
  procfile: "value",
  releaseTimeout: "value",
  releaseCommand: "value",
  buildContext: "value",
  target: "value",
  syncWrites: "value",
  failover: "value",
  continuousBackup: "value",
  buildArgs: "list",
  volumes: "list",
  databases: "list",
  schedules: "list",
  scale: "list",
  updateOrder: "list",
  memory: "list",
  cpus: "list",
  redirects: "list",
  passwords: "list",
  allowFrom: "list",
  host: "value",
  domains: "list",
};
// Safe cast: these are the table's keys.
const names = Object.keys(shapes) as Name[];
const isList = (name: Name): name is ListName => shapes[name] === "list";

const isSet = (value: SettingsForm[Name]) =>
  typeof value === "object" ? Object.keys(value).length > 0 : Boolean(typeof value === "string" ? value.trim() : value);

/** Has a field for every setting, so that it replaces them all when it is spread over another form. */
export const settingsFormOf = (fields: SettingsForm): SettingsForm =>
  Object.fromEntries(names.map((name) => [name, isSet(fields[name]) ? fields[name] : undefined]));

export const settingsOfForm = (form: SettingsForm): SettingsForm =>
  Object.fromEntries(names.flatMap((name) => (isSet(form[name]) ? [[name, form[name]]] : [])));

/** Reduces a pasted URL, such as https://shop.example.com/, to its hostname. */
export const hostnameOf = (text: string): string =>
  text
    .trim()
    .replace(/^https?:\/\/|\/$/gi, "")
    .toLowerCase();

/** The main domain is the first of `domains`. */
export function listOf(form: SettingsForm, name: ListName): Map<string, string> {
  if (name !== "domains") return new Map(Object.entries(form[name] ?? {}));
  return new Map(domainTexts(form).map((text) => [parseDomainText(text).host, backendText(parseDomainText(text))]));
}

export const hasAddedDatabase = (form: SettingsForm, service: string): boolean =>
  databasesOf(form.databases).some(([one]) => one === service);

export const mainDomainOf = ({ host }: SettingsForm) => (host ? parseDomainText(host).host : undefined);

export function withList(form: SettingsForm, name: ListName, list: Iterable<readonly [string, string]>): SettingsForm {
  if (name !== "domains") return { ...form, [name]: Object.fromEntries(list) };
  const [main, ...others] = new Map(list);
  return { ...form, host: main && entryText(main), domains: Object.fromEntries(others) };
}

/** Replaces the entry `key` in its place, or adds it. Without a value, the entry is removed. */
export function withEntry(form: SettingsForm, name: ListName, key: string, value: string | undefined, newKey = key) {
  const entries = [...listOf(form, name).set(key, value ?? "")].flatMap((entry): (readonly [string, string])[] =>
    entry[0] !== key ? [entry] : value === undefined ? [] : [[newKey, value]],
  );
  return withList(form, name, entries);
}

/** Names a volume after its path. The name of a volume at another path, in any of `forms`, would share its files. */
export function unusedVolumeName(forms: readonly SettingsForm[], path: string): string {
  const taken = forms
    .flatMap((form) => [...listOf(form, "volumes")])
    .flatMap(([at, text]) => (at === path ? [] : (/^\w[^:]*/.exec(text) ?? [])))
    .concat(databaseNames.map(databaseVolume))
    .map(objectName);
  let name = objectName(path);
  for (let number = 2; taken.includes(name); number++) name = objectName(`${objectName(path).slice(0, 58)}-${number}`);
  return name;
}

const protections = ["passwords", "allowFrom"] as const;

/** The domain's redirects, password and allow-list follow it to its new name. */
export function withDomain(form: SettingsForm, host: string, backend: string, newHost = host): SettingsForm {
  const redirects = [...listOf(form, "redirects")].map(([from, to]) => [from, to === host ? newHost : to] as const);
  let changed = withList(withEntry(form, "domains", host, backend, newHost), "redirects", redirects);
  for (const name of protections) changed = withEntry(changed, name, host, listOf(form, name).get(host), newHost);
  return changed;
}

/** Removes what `--host DOMAIN-` removes, and chooses the same new main domain. */
export function withoutDomain(form: SettingsForm, host: string, isDockerfileApp: boolean): SettingsForm {
  const change = withDomainEdits(form, { domains: { [host]: null } }, isDockerfileApp);
  const lists = (["domains", "redirects", ...protections] as const).map((name) => [
    name,
    Object.fromEntries(Object.entries({ ...form[name], ...change[name] }).filter(([, value]) => value !== null)),
  ]);
  const keepsPort = isDockerfileApp || (change.host && change.port !== null);
  return {
    ...form,
    ...Object.fromEntries(lists),
    host: change.host ?? undefined,
    port: keepsPort ? form.port : undefined,
    tls: change.host ? form.tls : undefined,
  };
}

/** A domain without a service follows the main one, so it is tied to the old main domain's service and port first. */
export function withMainDomain(form: SettingsForm, host: string, isDockerfileApp: boolean): SettingsForm {
  const old = parseDomainText(form.host ?? "");
  const oldPort = old.port ?? (isDockerfileApp ? undefined : form.port?.toString());
  const tied = domainTexts(form).map((text): [string, string] => {
    const { host: own, service = old.service, port } = parseDomainText(text);
    return [own, backendText({ host: own, service, port: port ?? (service === old.service ? oldPort : undefined) })];
  });
  const ordered = [...tied.filter(([own]) => own === host), ...tied];
  return withList({ ...form, port: isDockerfileApp ? form.port : undefined }, "domains", ordered);
}

/** Undefined if the entry is not set. */
export function valueAt(form: SettingsForm, entry: Entry): unknown {
  if (entry.length === 1) return isSet(form[entry[0]]) ? form[entry[0]] : undefined;
  const [name, key] = entry;
  return name === "domains" && key === mainDomainOf(form) ? form.host : listOf(form, name).get(key);
}

/** The domains come last, because other entries depend on them. */
export const editedEntries = (before: SettingsForm, after: SettingsForm): Entry[] =>
  names
    .flatMap((name): Entry[] => {
      if (!isList(name)) return name === "host" ? [] : [[name]];
      return [...new Map([...listOf(before, name), ...listOf(after, name)]).keys()].map((key) => [name, key]);
    })
    .filter((entry) => valueAt(before, entry) !== valueAt(after, entry));

/** Puts the edits from `before` to `after` on top of `latest`. Every other row keeps what someone else has deployed. */
export function withSettingEdits(latest: SettingsForm, before: SettingsForm, after: SettingsForm): SettingsForm {
  if (editedEntries(before, latest).length === 0) return settingsFormOf(after);
  let form = latest;
  for (const entry of editedEntries(before, after))
    form =
      entry.length === 1
        ? { ...form, [entry[0]]: after[entry[0]] }
        : withEntry(form, entry[0], entry[1], listOf(after, entry[0]).get(entry[1]));
  // Removing the last domain removes these too, but another one may have been added.
  if (form.host && !after.host) form = { ...form, tls: latest.tls, port: after.port ?? latest.port };
  if (before.host && mainDomainOf(before) !== mainDomainOf(after)) {
    const domains = [...listOf(form, "domains")];
    form = withList(form, "domains", [...domains.filter(([host]) => host === mainDomainOf(after)), ...domains]);
  }
  return settingsFormOf(form);
}

/** Takes back the edit of one entry. A removed domain comes back with what was removed with it. */
export function withoutEdit(before: SettingsForm, form: SettingsForm, entry: Entry, isDockerfileApp: boolean) {
  if (entry.length === 1) return { ...form, [entry[0]]: before[entry[0]] };
  const [name, key] = entry;
  const restored = (to: SettingsForm, list: ListName, at: string) =>
    withEntry(to, list, at, listOf(before, list).get(at));
  if (name !== "domains") return restored(form, name, key);
  if (!listOf(before, name).has(key)) return withoutDomain(form, key, isDockerfileApp);
  let changed = restored(form, name, key);
  const domains = [...listOf(changed, name)];
  if (key === mainDomainOf(before) || key === mainDomainOf(form))
    changed = withList(changed, name, [...domains.filter(([host]) => host === mainDomainOf(before)), ...domains]);
  if (listOf(form, name).has(key)) return changed;
  for (const list of protections) changed = restored(changed, list, key);
  for (const [from, to] of listOf(before, "redirects")) if (to === key) changed = restored(changed, "redirects", from);
  return changed;
}
