/**
 * The flags of `wherry up` for the ingress proxy: timeouts, limits, and which load balancers in front of it are
 * trusted.
 */
import { z } from "zod";
import { defaultHttpSettings as defaults, type HttpSettings } from "../../ingress/http_settings.ts";
import { integerValue, tryParseQuantity } from "../../kinds/machinery/quantity.ts";
import { parseGoDurationMs } from "../../kinds/meta/timestamp.ts";
import { parseCidr } from "../../lib/cidr/cidr_set.ts";
import { type Setting, stringList } from "./settings.ts";

export const ingressFlags: readonly Setting[] = [
  {
    name: "ingress-trusted-proxies",
    value: "CIDRS",
    help: "Trust X-Forwarded-For, -Proto, -Port and -Host from these proxies or tunnels",
  },
  {
    name: "ingress-proxy-protocol-from",
    value: "CIDRS",
    help: "Require a PROXY protocol header from these load balancers",
  },
  {
    name: "ingress-idle-timeout",
    value: "TIME",
    help: "Close a connection that has no request for this long",
    default: "75s",
  },
  {
    name: "ingress-header-timeout",
    value: "TIME",
    help: "Time allowed for the TLS handshake, and for request headers",
    default: "60s",
  },
  {
    name: "ingress-body-timeout",
    value: "TIME",
    help: "Close a connection whose client stops sending its request or reading the response",
    default: "60s",
  },
  {
    name: "ingress-backend-timeout",
    value: "TIME",
    help: "Respond 504 if a backend stops reading the request or does not respond",
    default: "1h",
  },
  {
    name: "ingress-stream-timeout",
    value: "TIME",
    help: "Close a WebSocket, gRPC call or streamed response that has no traffic",
    default: "24h",
  },
  { name: "ingress-max-connections", value: "N", help: "Maximum client connections on this node", default: "10000" },
  {
    name: "ingress-max-connections-per-client",
    value: "N",
    help: "Maximum connections from one client address",
    default: "2000",
  },
  {
    name: "ingress-max-buffer",
    value: "SIZE",
    help: "Maximum memory for data in transit on this node",
    default: "256Mi",
  },
  {
    name: "ingress-max-buffer-per-client",
    value: "SIZE",
    help: "Maximum memory for data in transit for one client address",
    default: "96Mi",
  },
];

const cidrs = stringList
  .transform((parts) => parts.map((part) => part.trim()))
  .refine(
    (parts) => parts.every((part) => parseCidr(part) !== undefined),
    "must be IP addresses or CIDRs separated by commas, as in 192.0.2.0/24,2001:db8::/32",
  )
  .default([]);

/** A schema that converts its input with `parse`, and reports `error` unless the result is at least `minimum`. */
function numberSchema(parse: (text: string) => number | undefined, minimum: number, error: string) {
  return z.union([z.string(), z.number()], error).transform((input, context) => {
    const parsedValue = parse(String(input));
    if (parsedValue !== undefined && parsedValue >= minimum) return parsedValue;
    context.addIssue(error);
    return z.NEVER;
  });
}

const timeout = numberSchema(parseGoDurationMs, 1000, "must be a duration of at least 1s, as in 90s, 5m or 1h");
const count = numberSchema(
  (text) => (/^\d+$/.test(text) ? Number(text) : undefined),
  1,
  "must be a whole number of at least 1",
);
const size = numberSchema(
  (text) => {
    const quantity = tryParseQuantity(text);
    return quantity && integerValue(quantity);
  },
  4 << 20,
  "must be a size of at least 4Mi, as in 256Mi or 1Gi",
);

export const ingressFlagSchemas = {
  "ingress-trusted-proxies": cidrs,
  "ingress-proxy-protocol-from": cidrs,
  "ingress-idle-timeout": timeout.default(defaults.idleTimeoutMs),
  "ingress-header-timeout": timeout.default(defaults.headerTimeoutMs),
  "ingress-body-timeout": timeout.default(defaults.bodyTimeoutMs),
  "ingress-backend-timeout": timeout.default(defaults.backendTimeoutMs),
  "ingress-stream-timeout": timeout.default(defaults.streamTimeoutMs),
  "ingress-max-connections": count.default(defaults.maxConnections),
  "ingress-max-connections-per-client": count.default(defaults.maxConnectionsPerClient),
  "ingress-max-buffer": size.default(defaults.maxBufferedBytes),
  "ingress-max-buffer-per-client": size.default(defaults.maxBufferedBytesPerClient),
};

const FlagValues = z.object(ingressFlagSchemas);

export function ingressSettingsOf(
  values: z.infer<typeof FlagValues>,
  clusterNetworks: readonly string[],
): HttpSettings {
  return {
    trustedProxies: values["ingress-trusted-proxies"],
    proxyProtocolFrom: values["ingress-proxy-protocol-from"],
    clusterNetworks,
    idleTimeoutMs: values["ingress-idle-timeout"],
    headerTimeoutMs: values["ingress-header-timeout"],
    bodyTimeoutMs: values["ingress-body-timeout"],
    backendTimeoutMs: values["ingress-backend-timeout"],
    streamTimeoutMs: values["ingress-stream-timeout"],
    maxConnections: values["ingress-max-connections"],
    maxConnectionsPerClient: values["ingress-max-connections-per-client"],
    maxBufferedBytes: values["ingress-max-buffer"],
    maxBufferedBytesPerClient: values["ingress-max-buffer-per-client"],
  };
}
