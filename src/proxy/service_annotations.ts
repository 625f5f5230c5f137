/** Parses the Service annotations that select features of the userspace proxy. */
import type { Service } from "../kinds/core/service.ts";
import type { Observed } from "../kinds/kind.ts";
import type { RelayOptions } from "./state.ts";

interface ProxyAnnotations {
  /** The options for the userspace proxy. Undefined if the Service does not request that proxy. */
  readonly relay?: RelayOptions;
  /** User-facing messages about invalid values. */
  readonly problems: readonly string[];
}

const noAnnotations: ProxyAnnotations = { problems: [] };

const oneOf = (choices: Readonly<Record<string, RelayOptions>>) => (value: string) =>
  Object.hasOwn(choices, value) ? choices[value] : undefined;

/**
 * Maps each annotation to a parser and a description of its valid values. A parser returns undefined for an invalid
 * value, and `{}` to select the userspace proxy with its default options.
 */
const parsers: Readonly<Record<string, readonly [(value: string) => RelayOptions | undefined, string]>> = {
  "wherry.io/retry-refused": [(value) => (value === "true" ? {} : undefined), '"true"'],
  "wherry.io/balance": [
    oneOf({ "round-robin": {}, "least-connections": { balance: "leastConnections" } }),
    '"round-robin" or "least-connections"',
  ],
  "wherry.io/proxy-protocol": [oneOf({ v1: { proxyProtocol: 1 }, v2: { proxyProtocol: 2 } }), '"v1" or "v2"'],
  "wherry.io/max-connections": [
    (value) => (/^[1-9]\d{0,8}$/.test(value) ? { maxConnections: Number(value) } : undefined),
    'an integer of at least "1"',
  ],
};

export function parseProxyAnnotations({ metadata }: Observed<Service>): ProxyAnnotations {
  if (metadata.annotations === undefined) return noAnnotations;
  const problems: string[] = [];
  let relay: RelayOptions | undefined;
  for (const [name, [parse, expected]] of Object.entries(parsers)) {
    const value = metadata.annotations[name];
    if (value === undefined || (name === "wherry.io/retry-refused" && value === "false")) continue;
    const parsed = parse(value);
    if (parsed === undefined)
      problems.push(`annotation ${name} is ignored: its value is "${value}", expected ${expected}`);
    else relay = { ...relay, ...parsed };
  }
  return relay === undefined ? { problems } : { relay, problems };
}
