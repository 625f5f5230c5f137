const withoutStreams = "Wherry does not read it. Use a Service of type LoadBalancer, or install Traefik";

const traefikAdvice: Readonly<Record<string, string>> = {
  TLSStore: "Wherry does not read it. Remove it, and name the certificate in each route's tls.secretName",
  TLSOption:
    "Wherry does not read it. Remove it, and if it requires client certificates, use an Ingress with the auth-tls-secret annotation",
  ServersTransport: "Wherry does not read it. Remove it, and the serversTransport options that name it",
  ServersTransportTCP: withoutStreams,
  IngressRouteTCP: withoutStreams,
  IngressRouteUDP: withoutStreams,
  MiddlewareTCP: withoutStreams,
  TraefikService: "Wherry does not read it. List the Services in the IngressRoute, with their weights",
};

/** What to do about a kind that k3s has built in. Undefined for any other kind. */
export function k3sKindAdvice(apiVersion: string, kind: string): string | undefined {
  if (apiVersion.startsWith("helm.cattle.io/"))
    return `Install k3s's helm-controller, as the migration guide describes, or use "helm install"`;
  if (/^traefik\.(io|containo\.us)\//.test(apiVersion) && Object.hasOwn(traefikAdvice, kind))
    return traefikAdvice[kind];
  return apiVersion.startsWith("traefik.containo.us/") ? "Use apiVersion: traefik.io/v1alpha1" : undefined;
}
