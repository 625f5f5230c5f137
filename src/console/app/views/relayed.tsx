/** Marks the domains and ports that are published through the relay. */
import type { RelayedNames, RelayWording } from "../../../wherry_api/networking/relay_check.ts";
import { usePolled } from "../hooks.ts";
import type { Address } from "../model/addresses.ts";

export const useRelayed = (namespace: string): RelayWording =>
  usePolled<RelayedNames>(`/wherry/v1/relay/names?namespace=${encodeURIComponent(namespace)}`, 30_000).value?.wording ??
  {};

interface RelayMarkProps {
  readonly relayed: RelayWording;
  /** Its text is a domain, a URL or HOST:PORT. */
  readonly address: Address;
}

export function RelayMark({ relayed, address: { text, isInternal } }: RelayMarkProps) {
  const [host = ""] = text.replace(/^\w+:\/\//, "").split("/");
  const domainOrPort = host.replace(/.*:/, "");
  const mark = relayed[domainOrPort]?.mark;
  return mark && !isInternal && !text.endsWith("/UDP") ? <small>{mark}</small> : null;
}
