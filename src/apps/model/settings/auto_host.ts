/** Finds the cluster's apps domain, and replaces the domain "auto" in settings with a name under it. */

import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject, readList, readObject } from "../../../client/rest/object.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { ipFamily } from "../../../lib/ip.ts";
import { hostLocalNodeIp } from "../../../lib/node_ipv6.ts";
import { fieldOf } from "../../../lib/record.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import {
  type AppsDomain,
  addressDomainOf,
  addressInHost,
  appsDomainConfigMap,
  appsDomainPath,
  autoHost,
  isRelayName,
  relayDomainOf,
} from "../../../wherry_api/networking/apps_domain.ts";
import { relayConfigMap } from "../../../wherry_api/networking/relay.ts";
import { mainRelayIp } from "../../../wherry_api/networking/relay_check.ts";
import { readRelay } from "../../../wherry_api/networking/relay_config.ts";
import { objectName } from "../../compose/project/names.ts";
import { backendText, entryText, parseDomainText } from "../../compose/syntax/domain_text.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";
import { hostsOf } from "./domains.ts";
import { withMovedHost } from "./moved_host.ts";
import type { ConversionSettings, SettingsChange } from "./schema.ts";

/** Needs an administrator's rights. Servers answer `appsDomainPath` with it. */
export async function findAppsDomain(api: RestClient): Promise<AppsDomain> {
  const path = resourcePath(configMapKind, appsDomainConfigMap.namespace, appsDomainConfigMap.name);
  const stored = await findObject(api, path).catch(ignoreForbiddenOrNotFound);
  const textOf = (key: string) => String(fieldOf(stored, "data", key) ?? "");
  const former = textOf("former").split("\n").filter(Boolean);
  const relayDomain = await findRelayDomain(api);
  if (textOf("domain") !== "") return { domain: textOf("domain"), relayDomain, former };
  const address = await nodeAddress(api);
  return { domain: address && addressDomainOf(address), relayDomain, former };
}

async function findRelayDomain(api: RestClient): Promise<string | undefined> {
  const { namespace, name } = relayConfigMap;
  const { relay } = readRelay(await readObject(api, configMapKind, namespace, name).catch(ignoreForbiddenOrNotFound));
  const ip = mainRelayIp(relay?.ips ?? []);
  return ip && relayDomainOf(ip);
}

/** Returns a node's external IPv4 address, or a private address if no node has an external one, or else IPv6. */
async function nodeAddress(api: RestClient): Promise<string | undefined> {
  const nodes = (await readList(api, nodeKind, undefined).catch(ignoreForbiddenOrNotFound)) ?? [];
  const addresses = nodes
    .flatMap(({ status }) => status?.addresses ?? [])
    .filter(({ address }) => ipFamily(address) !== undefined && address !== hostLocalNodeIp)
    .sort((a, b) => Number(a.address.includes(":")) - Number(b.address.includes(":")))
    .filter(({ address }, _, [first]) => ipFamily(address) === ipFamily(first?.address ?? ""));
  return (addresses.find(({ type }) => type === "ExternalIP") ?? addresses[0])?.address;
}

/** Works for every user. */
export async function readAppsDomain(api: RestClient): Promise<AppsDomain> {
  // Safe cast: the route responds with this type.
  return (await api.json({ method: "GET", path: appsDomainPath })) as AppsDomain;
}

export function requireDomain({ domain }: AppsDomain): string {
  if (domain !== undefined) return domain;
  throw new StatusError(
    409,
    "Conflict",
    "there is no automatic name, because the cluster has no apps domain, and no server's address is known. An administrator can set one with: wherry set apps-domain DOMAIN",
  );
}

export interface NamedApp {
  readonly name: string;
  readonly namespace?: string | undefined;
}

export interface AppToName extends NamedApp {
  /** True if this command publishes the app through the relay. */
  readonly isRelayed?: boolean | undefined;
  /** Moves a name at a former relay without `isRelayed`, which a Git source's settings cannot give. */
  readonly followsRelay?: boolean | undefined;
}

/** An app keeps the automatic name that it has, even if the apps domain or the server's address has changed. */
function autoHostOf(all: AppsDomain, app: AppToName, before: ConversionSettings | undefined) {
  const { name, namespace = name } = app;
  const own = objectName(name);
  const label = objectName([own, "default"].includes(objectName(namespace)) ? own : `${own}-${namespace}`);
  const hosts = hostsOf(before ?? {});
  const atFormerRelay = hosts.find(
    (host) =>
      isRelayName(host) && [own, label].includes(host.split(".")[0] ?? "") && !host.endsWith(`.${all.relayDomain}`),
  );
  const relayDomain = app.isRelayed || (app.followsRelay && atFormerRelay) ? all.relayDomain : undefined;
  const hasOwnDomain = all.domain !== undefined && addressInHost(all.domain) === undefined;
  const found = hasOwnDomain ? all : { ...all, domain: relayDomain ?? all.domain };
  const kept = hosts.find((host) => {
    const [, first = "", parent = ""] = /^([^.]+)\.(.*)/.exec(host) ?? [];
    const isAutomatic = [found.domain, ...found.former].includes(parent) || addressInHost(parent) !== undefined;
    // A name for another address cannot lead to the relay.
    const bypassesRelay = relayDomain !== undefined && addressInHost(parent) !== undefined && parent !== relayDomain;
    return isAutomatic && !bypassesRelay && [own, label].includes(first);
  });
  const host = kept ?? `${label}.${requireDomain(found)}`;
  const current = `${label}.${found.domain}`;
  const isCurrentAtRelay = !hasOwnDomain && host === `${label}.${all.relayDomain}`;
  const isOutdated = host !== current && !isCurrentAtRelay && found.domain !== undefined;
  return {
    host,
    replaced: kept === undefined ? atFormerRelay : undefined,
    notes: isOutdated
      ? [noteOf`KeptAutoHost: ${name} keeps its name ${host}. To move it, use the domain ${current}`]
      : [],
  };
}

const mapsByHost = ["domains", "redirects", "passwords", "allowFrom"] as const;

/** `before` are the app's saved settings. Without "auto", it reads nothing, and returns `change` itself. */
export async function withAutoHost<Change extends SettingsChange>(
  api: RestClient,
  app: AppToName,
  before: ConversionSettings | undefined,
  change: Change,
): Promise<{ readonly change: Change; readonly notes: readonly Note[] }> {
  const main = parseDomainText(change.host ?? "");
  const maps = mapsByHost.filter((name) => Object.hasOwn(change[name] ?? {}, autoHost));
  const isTarget = Object.values(change.redirects ?? {}).includes(autoHost);
  if (main.host !== autoHost && maps.length === 0 && !isTarget) return { change, notes: [] };
  const { host, replaced, notes } = autoHostOf(await readAppsDomain(api), app, before);
  const named = <Text>(text: Text) => (text === autoHost ? host : text);
  const renamed = mapsByHost.flatMap((name) => {
    const entries = Object.entries(change[name] ?? {});
    const pairs = entries.map(([key, value]) => [named(key), name === "redirects" ? named(value) : value]);
    return entries.length === 0 ? [] : [[name, Object.fromEntries(pairs)]];
  });
  const namedMain = main.host === autoHost && { host: entryText([host, backendText(main)]) };
  const result: Change = { ...change, ...Object.fromEntries(renamed), ...namedMain };
  const addsName = main.host === autoHost || typeof change.domains?.[autoHost] === "string";
  if (replaced === undefined || before === undefined || !addsName) return { change: result, notes };
  return { change: { ...result, ...withMovedHost(before, result, { from: replaced, to: host }) }, notes };
}
