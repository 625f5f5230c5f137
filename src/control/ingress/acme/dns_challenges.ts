/** The interface to lego, which publishes the TXT records of DNS-01 challenges, and the messages for its failures. */
import { type DnsZone, dnsZonesSecret } from "../../../wherry_api/networking/dns_zones.ts";

export interface DnsChallenge {
  readonly zone: DnsZone;
  readonly host: string;
  readonly token: string;
  /** The record's value depends on this key. */
  readonly accountKeyPem: string;
  readonly signal: AbortSignal;
}

/** `output` may contain credentials. */
export type LegoFailure = "notInstalled" | { readonly output: string };

/** Publishes the challenge's record, runs `action`, and removes the record. After a failure, `action` has not run. */
export type Lego = (challenge: DnsChallenge, action: () => Promise<void>) => Promise<"published" | LegoFailure>;

/** Returns a message for the host's owner, which quotes nothing from lego, and lego's output for administrators. */
export function explainLegoFailure(
  failure: LegoFailure,
  { provider, credentials }: DnsZone,
  host: string,
): { readonly message: string; readonly output?: string } {
  const subject = `the DNS challenge for ${host}`;
  if (failure === "notInstalled")
    return { message: `${subject} needs lego, which the leader lacks. Run on every server: apt install lego` };
  if (failure.output.includes("unrecognized DNS provider"))
    return {
      message: `${subject} needs the provider "${provider}", which the leader's lego lacks. Check the name with "lego dnshelp". Debian's package omits some providers: for those, install a release from https://github.com/go-acme/lego on every server`,
    };
  const lines = withoutCredentials(failure.output, credentials).split("\n");
  const errors = lines.filter((line) => !/\bINFO\b/.test(line)).join(" ");
  const cause = /time limit exceeded/.test(errors)
    ? "its TXT record did not appear in DNS in time. Check the zone's name servers and resolvers"
    : `the provider ${provider} did not create its TXT record. Check the zone's credentials`;
  const { namespace, name } = dnsZonesSecret;
  return {
    message: `${subject} failed: ${cause}. An administrator sees lego's error with "wherry events -n ${namespace} --for secret/${name}"`,
    output: `${host}: ${errors.replace(/\s+/g, " ").trim().slice(-800)}`,
  };
}

/** Replaces each value with its variable's name, and drops the queries of URLs, which may hold derived values. */
function withoutCredentials(output: string, credentials: DnsZone["credentials"]): string {
  const forms = Object.entries(credentials)
    .filter(([name, value]) => value !== "" && !/_(TTL|TIMEOUT|INTERVAL)$/.test(name))
    .flatMap(([name, value]) => {
      const base64 = Buffer.from(value).toString("base64");
      const texts = [value, JSON.stringify(value).slice(1, -1), encodeURIComponent(value), base64];
      return texts.map((text) => ({ name, text }));
    });
  return forms
    .sort((a, b) => b.text.length - a.text.length)
    .reduce((rest, { name, text }) => rest.split(text).join(`$${name}`), output)
    .replace(/\?[^\s"]+/g, "?...");
}
