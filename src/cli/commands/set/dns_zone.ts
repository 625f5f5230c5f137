import { Command } from "@commander-js/extra-typings";
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject, readObject } from "../../../client/rest/object.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { dnsLabelProblems } from "../../../kinds/machinery/names.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { ipFamily } from "../../../lib/ip.ts";
import {
  type DnsZone,
  type DnsZoneSettings,
  dnsZonesSecret,
  everyNamespace,
  parseDnsZones,
  providerProblem,
  variableProblem,
} from "../../../wherry_api/networking/dns_zones.ts";
import { hostnameProblem } from "../../../wherry_api/networking/host_ingress.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { commaSeparated } from "../../flags.ts";
import { absolutePath } from "../../path.ts";
import { readUserText } from "../../read_file.ts";

const details = `
The zone's domains then get their certificates through the DNS challenge, so they can be wildcards, and the internet
need not reach the servers. Every server needs lego. Flags that you omit keep their values.

Examples:
  wherry set dns-zone example.com --provider hetzner --credentials dns.env --namespaces shop
  wherry set dns-zone example.com --namespaces shop,blog`;

export function define(cli: Cli) {
  return new Command()
    .description("Get the certificates of a zone's domains through its DNS provider. Needs an administrator")
    .argument("[zone]", "Domain, with all names below it (default: list the zones)")
    .option("--provider <code>", 'DNS provider, as "lego dnshelp" lists them')
    .option("--credentials <file>", "File with the provider's variables, as NAME=VALUE lines")
    .option("--namespaces <names>", 'Namespaces that may use the zone, separated by commas, or "*"', commaSeparated)
    .option("--resolvers <addresses>", "DNS servers for lego's lookups, as IP[:PORT] (default: the host's)")
    .option("--propagation-check", "Wait until the zone's name servers have the record (default: true)")
    .option("--no-propagation-check", "Do not ask the zone's name servers for the record")
    .option("--remove", "Remove the zone and its credentials")
    .addHelpText("after", details)
    .action(async (text, { remove, ...flags }) => {
      const name = text?.toLowerCase().replace(/\.$/, "");
      const hasSettings = Object.keys(flags).length > 0;
      if (name === undefined && (hasSettings || remove)) throw new UsageError("specify the zone, such as example.com");
      if (name !== undefined) reject("the zone", name, hostnameProblem(name));
      if (hasSettings && remove) throw new UsageError("--remove takes no other flags");
      const { provider, namespaces, propagationCheck } = flags;
      if (provider !== undefined) reject("--provider", provider, providerProblem(provider));
      for (const one of namespaces ?? [])
        reject("--namespaces", one, one !== everyNamespace && dnsLabelProblems(one).length > 0 && "is not a namespace");
      const resolvers = flags.resolvers?.split(",").filter(Boolean).map(parseResolver);
      const credentials = flags.credentials === undefined ? undefined : await readCredentials(cli, flags.credentials);

      const { api } = await cli.session();
      const secret = await readObject(api, secretKind, dnsZonesSecret.namespace, dnsZonesSecret.name).catch(
        (error: unknown) => (isNotFound(error) ? undefined : Promise.reject(error)),
      );
      const zones = parseDnsZones(secret?.data);
      if (name === undefined) return cli.print(zones.map(describeZone).join("\n") || "No DNS zones are set.");
      const old = zones.find((zone) => zone.name === name);
      if (remove) {
        if (old === undefined) throw new Error(`the zone ${name} is not set. "wherry set dns-zone" lists the zones`);
        await store(api, secret?.metadata.resourceVersion, name, null);
        return cli.print(`${name}: removed. Its certificates stay, and only those without a wildcard can be renewed`);
      }
      const required = <T>(flag: string, value: T | undefined): T => {
        if (value === undefined) throw new UsageError(`the zone ${name} needs ${flag}`);
        return value;
      };
      // One provider's credentials are of no use to another.
      const keptCredentials = (provider ?? old?.provider) === old?.provider ? old?.credentials : undefined;
      const settings: DnsZoneSettings = {
        provider: required("--provider", provider ?? (old?.provider || undefined)),
        credentials: required("--credentials", credentials ?? keptCredentials),
        namespaces: [...new Set(required("--namespaces", namespaces ?? old?.namespaces))],
        resolvers: resolvers ?? old?.resolvers ?? [],
        propagationCheck: propagationCheck ?? old?.propagationCheck ?? true,
      };
      await store(api, secret?.metadata.resourceVersion, name, settings);
      await cli.print(describeZone({ name, ...settings }));
      for (const one of namespaces ?? [])
        if (one !== everyNamespace && !(await findObject(api, resourcePath(namespaceKind, undefined, one))))
          await cli.warn(`warning: the namespace ${one} does not exist yet`);
      if (credentials !== undefined)
        await cli.warn("note: the credentials are first used when a certificate in the zone is ordered or renewed");
    });
}

function reject(subject: string, value: string, problem: string | false | undefined): void {
  if (problem) throw new UsageError(`${subject} ${JSON.stringify(value)} ${problem}`);
}

function parseResolver(text: string): string {
  const [, address = text, port = "53"] = /^\[(.+)\]:(\d+)$/.exec(text) ?? /^([^:]+):(\d+)$/.exec(text) ?? [];
  const isValid = ipFamily(address) !== undefined && Number(port) >= 1 && Number(port) <= 65_535;
  reject("--resolvers", text, !isValid && "is not an address such as 192.0.2.53 or 192.0.2.53:5353");
  return address.includes(":") ? `[${address}]:${port}` : `${address}:${port}`;
}

/** Unlike Compose's env files, this substitutes no variables, and its errors never quote a line. */
async function readCredentials({ env }: Cli, file: string): Promise<Record<string, string>> {
  const text = await readUserText(env.disk, absolutePath(env.workingDirectory, file));
  const entries = text.split("\n").flatMap((line, index): [string, string][] => {
    if (/^\s*(#|$)/.test(line)) return [];
    const [, name, , value] = /^(?:export +)?([A-Z\d_]+)=(["']?)(.*)\2$/.exec(line.trim()) ?? [];
    if (name === undefined || !value || value.includes("\0"))
      throw new UsageError(`line ${index + 1} of ${file} is not of the form NAME=VALUE`);
    reject(`${file}:`, name, variableProblem(name));
    return [[name, value]];
  });
  if (entries.length === 0) throw new UsageError(`${file} has no variables: "lego dnshelp -c PROVIDER" lists them`);
  return Object.fromEntries(entries);
}

function describeZone({ name, provider, credentials, namespaces, resolvers, propagationCheck }: DnsZone): string {
  if (provider === "") return `${name}: damaged; set it again`;
  return [
    `${name}: provider ${provider} with ${Object.keys(credentials).join(", ")}`,
    `namespaces ${namespaces.join(", ")}`,
    ...(resolvers.length > 0 ? [`resolvers ${resolvers.join(", ")}`] : []),
    ...(propagationCheck ? [] : ["no propagation check"]),
  ].join("; ");
}

/** `resourceVersion` is undefined if the Secret does not exist. */
function store(api: RestClient, resourceVersion: string | undefined, zone: string, settings: DnsZoneSettings | null) {
  const { namespace, name } = dnsZonesSecret;
  const data = { [zone]: settings && Buffer.from(JSON.stringify(settings)).toString("base64") };
  if (resourceVersion === undefined) {
    const body = { apiVersion: "v1", kind: "Secret", metadata: dnsZonesSecret, data };
    return api.json({ method: "POST", path: resourcePath(secretKind, namespace), body });
  }
  return api.json({
    method: "PATCH",
    path: resourcePath(secretKind, namespace, name),
    contentType: "application/merge-patch+json",
    body: { metadata: { resourceVersion }, data },
  });
}
