import { BlockList, isIP } from "node:net";

/**
 * Returns the proxy for a URL from HTTP_PROXY, HTTPS_PROXY and NO_PROXY, by the same rules as Go and kubectl, or
 * undefined for a direct connection. Requests to localhost never use a proxy.
 */
export function proxyFor(url: string, environment: Readonly<Record<string, string | undefined>>): string | undefined {
  const { protocol, hostname, port } = new URL(url);
  const read = (name: string) => environment[name] || environment[name.toLowerCase()] || "";
  const isSecure = protocol === "https:";
  // Under CGI, a client can set HTTP_PROXY with a "Proxy" header (httpoxy), so the variable is ignored.
  const proxy = isSecure ? read("HTTPS_PROXY") : environment.REQUEST_METHOD ? "" : read("HTTP_PROXY");
  if (proxy === "") return undefined;
  const host = hostname.replace(/^\[(.*)\]$/, "$1").toLowerCase();
  if (host === "localhost" || isInCidr(host, "127.0.0.0/8") || host === "::1") return undefined;
  const destination = { host, port: port || (isSecure ? "443" : "80") };
  if (
    read("NO_PROXY")
      .split(",")
      .some((rule) => matchesNoProxyRule(rule.trim().toLowerCase(), destination))
  )
    return undefined;
  return /^[a-z][a-z0-9+.-]*:\/\//i.test(proxy) ? proxy : `http://${proxy}`;
}

interface Destination {
  readonly host: string;
  readonly port: string;
}

/**
 * Whether a NO_PROXY rule matches. A rule is "*", a CIDR, an IP address, "example.com" (the domain and its subdomains)
 * or ".example.com" (only subdomains). An address or domain may have a port.
 */
function matchesNoProxyRule(rule: string, { host, port }: Destination): boolean {
  if (rule === "" || rule === "*") return rule === "*";
  if (rule.includes("/")) return isInCidr(host, rule);
  const [, name = rule, rulePort] = /^(\[.*\]|[^:]*):(\d+)$/.exec(rule) ?? [];
  if (rulePort !== undefined && rulePort !== port) return false;
  const ruleHost = name.replace(/^\[(.*)\]$/, "$1").replace(/^\*\./, ".");
  if (ruleHost === "") return false;
  if (isIP(ruleHost) !== 0) return host === ruleHost;
  return ruleHost.startsWith(".") ? host.endsWith(ruleHost) : host === ruleHost || host.endsWith(`.${ruleHost}`);
}

function isInCidr(host: string, cidr: string): boolean {
  const [network = "", bits = ""] = cidr.split("/");
  const family = isIP(network);
  if (family === 0 || isIP(host) !== family || !/^\d+$/.test(bits) || Number(bits) > (family === 4 ? 32 : 128))
    return false;
  const type = family === 4 ? "ipv4" : "ipv6";
  const subnet = new BlockList();
  subnet.addSubnet(network, Number(bits), type);
  return subnet.check(host, type);
}
