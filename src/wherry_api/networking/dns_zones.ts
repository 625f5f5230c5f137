/** The DNS zones whose hosts get certificates through the DNS challenge. See control/ingress/acme/DESIGN.md. */
import { z } from "zod";

/** Each key is a zone's name, and each value its `DnsZoneSettings` in JSON. */
export const dnsZonesSecret = { namespace: "kube-system", name: "wherry-dns-zones" };

export const everyNamespace = "*";

export function providerProblem(provider: string): string | undefined {
  if (provider === "exec" || provider === "manual") return "needs a program or a person on the server: use another one";
  return /^[a-z0-9][a-z0-9-]*$/.test(provider) ? undefined : 'is not the code of a provider: "lego dnshelp" lists them';
}

/** Admits only a provider's variables, because the others could change which programs lego runs. */
export function variableProblem(name: string): string | undefined {
  if (name.endsWith("_FILE")) return "names a file, which other servers and backups would lack: give the value itself";
  const isForProvider = /^(?!LD_|LEGO_)[A-Z\d]+(_[A-Z\d]+)+$/.test(name) || name === "LEGO_DISABLE_CNAME_SUPPORT";
  return isForProvider ? undefined : 'is not a variable of a provider: "lego dnshelp -c PROVIDER" lists them';
}

const DnsZoneSettings = z.object({
  provider: z.string().refine((provider) => providerProblem(provider) === undefined),
  /** The provider's environment variables. */
  credentials: z.record(
    z.string().refine((name) => variableProblem(name) === undefined),
    z.string().refine((value) => !value.includes("\0")),
  ),
  namespaces: z.array(z.string()),
  resolvers: z.array(z.string()).default([]),
  propagationCheck: z.boolean().default(true),
});
export type DnsZoneSettings = z.infer<typeof DnsZoneSettings>;

export interface DnsZone extends DnsZoneSettings {
  readonly name: string;
}

/** Parses the Secret's data. A damaged entry allows no namespace, so that its hosts do not fall to a wider zone. */
export function parseDnsZones(data: Readonly<Record<string, string>> = {}): DnsZone[] {
  return Object.entries(data).map(([name, base64]) => {
    try {
      return { name, ...DnsZoneSettings.parse(JSON.parse(Buffer.from(base64, "base64").toString())) };
    } catch {
      return { name, provider: "", credentials: {}, namespaces: [], resolvers: [], propagationCheck: true };
    }
  });
}

/** Returns the most specific zone that contains the host. */
export const zoneOf = (zones: readonly DnsZone[], host: string): DnsZone | undefined =>
  zones.filter(({ name }) => `.${host}`.endsWith(`.${name}`)).sort((a, b) => b.name.length - a.name.length)[0];

export const allowsNamespace = ({ namespaces }: DnsZone, namespace: string): boolean =>
  namespaces.includes(namespace) || namespaces.includes(everyNamespace);
