import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { tlsOf } from "../managed_tls.ts";
import type { HostOwners } from "./host_owners.ts";

export interface AllowedIngress {
  /** Without the rules for refused hosts. Undefined if no rule is left. */
  readonly allowed: Observed<Ingress> | undefined;
  readonly refusedRules: readonly string[];
  /** Hosts that are named only for a certificate. */
  readonly refusedCertificates: readonly string[];
}

/** Removes the hosts of other namespaces before translation, so that none of the Ingress's settings reaches them. */
export function allowedIngress(ingress: Observed<Ingress>, owners: HostOwners): AllowedIngress {
  const { namespace = "" } = ingress.metadata;
  const { rules = [] } = ingress.spec;
  const refused = (hosts: readonly string[]) =>
    new Set(hosts.map((host) => host.toLowerCase()).filter((host) => !owners.allows(namespace, host)));
  const ofRules = refused(rules.map(({ host = "" }) => host));
  const ofTls = refused(tlsOf(ingress).flatMap(({ hosts = [], secretName }) => (secretName ? hosts : [])));
  const left = rules.filter(({ host = "" }) => !ofRules.has(host.toLowerCase()));
  const reduced = left.length === 0 ? undefined : { ...ingress, spec: { ...ingress.spec, rules: left } };
  return {
    allowed: ofRules.size === 0 ? ingress : reduced,
    refusedRules: [...ofRules],
    // A wildcard certificate still serves the namespace's own hosts.
    refusedCertificates: [...ofTls.difference(ofRules)].filter((host) => !host.startsWith("*.")),
  };
}
