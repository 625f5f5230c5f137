/** Reads --relay and --no-relay. Does no I/O. */
import { dnsSubdomainProblems } from "../../kinds/machinery/names.ts";
import type { Entries } from "../../wherry_api/networking/relay_change.ts";
import { UsageError } from "../errors.ts";

export interface RelayFlags {
  /** True for --relay without a value. */
  readonly addsHosts: boolean;
  readonly add: Entries;
  readonly withdraw: Entries;
  /** True for --no-relay. What the same command adds stays. */
  readonly withdrawsAll: boolean;
}

/** The value of one flag: true for --relay alone, and false for --no-relay. */
export type RelayFlag = string | boolean;

/** Returns the domain in lower case, or the number of a TCP port. */
export function parseRelayEntry(text: string): string | number {
  const [, digits, protocol = "tcp"] = /^(\d+)(?:\/(tcp|udp))?$/i.exec(text) ?? [];
  if (protocol.toLowerCase() === "udp") throw new UsageError(`${text} cannot pass the relay, which passes only TCP`);
  if (digits !== undefined && Number(digits) >= 1 && Number(digits) <= 65_535) return Number(digits);
  const domain = text.toLowerCase();
  if (domain.startsWith("*.")) throw new UsageError(`${text} cannot pass the relay, which takes only exact names`);
  if (/^[\d.]*$/.test(domain) || dnsSubdomainProblems(domain).length > 0)
    throw new UsageError(
      `${JSON.stringify(text)} is neither a domain nor a port from 1 to 65535. If it is a directory, put it before --relay`,
    );
  return domain;
}

export function entriesFrom(texts: readonly string[]): Entries {
  const entries = [...new Set(texts.map(parseRelayEntry))];
  return {
    domains: entries.filter((one) => typeof one === "string"),
    ports: entries.filter((one) => typeof one === "number"),
  };
}

/** Returns undefined if neither flag is given. */
export function parseRelayFlags(flags: readonly RelayFlag[]): RelayFlags | undefined {
  if (flags.length === 0) return undefined;
  const texts = flags.filter((one) => typeof one === "string");
  const add = entriesFrom(texts.filter((text) => !text.endsWith("-")));
  const withdraw = entriesFrom(texts.filter((text) => text.endsWith("-")).map((text) => text.slice(0, -1)));
  const both =
    add.domains.find((one) => withdraw.domains.includes(one)) ?? add.ports.find((one) => withdraw.ports.includes(one));
  if (both !== undefined) throw new UsageError(`--relay both publishes and withdraws ${both}: give one`);
  if (flags.includes(true) && flags.includes(false))
    throw new UsageError(
      "--relay and --no-relay contradict each other. To keep only one domain, name it after --relay",
    );
  return { addsHosts: flags.includes(true), add, withdraw, withdrawsAll: flags.includes(false) };
}
