/** Resolves the certificates and CAs that Gateways, ListenerSets and BackendTLSPolicies refer to. It does no I/O. */
import { X509Certificate } from "node:crypto";
import type { ConfigMap } from "../../kinds/core/config_map.ts";
import { gatewayGroup, type ObjectRef } from "../../kinds/gateway/gateway_kind.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { parseTlsSecret, type ServedCertificate } from "../certificates.ts";
import { pemBlocks } from "../pem.ts";
import { falseCondition, type GatewayCondition, type GatewayObjects } from "./gateway_objects.ts";
import { isGranted } from "./grants.ts";

interface Referrer {
  readonly kind: string;
  readonly namespace: string;
}

type Ref = DeepReadonly<ObjectRef>;

function missingGrantCondition(
  from: Referrer,
  kind: string,
  ref: Ref,
  objects: GatewayObjects,
): GatewayCondition | undefined {
  const { name, namespace = from.namespace } = ref;
  if (isGranted(objects.grants, { ...from, group: gatewayGroup }, { group: "", kind, namespace, name }))
    return undefined;
  const message = `no ReferenceGrant in ${namespace} allows this ${from.kind} to refer to ${kind} "${name}"`;
  return falseCondition("ResolvedRefs", "RefNotPermitted", message);
}

/**
 * Resolves a reference to a TLS Secret. If that fails, returns a false ResolvedRefs condition. The condition's reason
 * is `invalidReason`, or RefNotPermitted if a ReferenceGrant is missing.
 */
export function resolveCertificate(
  from: Referrer,
  ref: Ref,
  invalidReason: string,
  objects: GatewayObjects,
): ServedCertificate | GatewayCondition {
  const { group = "", kind = "Secret", name, namespace = from.namespace } = ref;
  if (group !== "" || kind !== "Secret")
    return falseCondition("ResolvedRefs", invalidReason, `${kind} "${name}" is not a Secret`);
  const grantProblem = missingGrantCondition(from, kind, ref, objects);
  if (grantProblem !== undefined) return grantProblem;
  const secret = objects.secret(namespace, name, "certificate");
  const found = secret === undefined ? { problem: "does not exist" } : parseTlsSecret(secret);
  return "problem" in found
    ? falseCondition("ResolvedRefs", invalidReason, `Secret "${name}" ${found.problem}`)
    : found;
}

/**
 * Resolves references to CA ConfigMaps. `ca` is the concatenated PEM of the valid references, or "" if there are none.
 * `problem` describes the first invalid reference.
 */
export function resolveCaBundle(
  from: Referrer,
  refs: readonly Ref[],
  invalidKindReason: string,
  objects: GatewayObjects,
): { readonly ca: string; readonly problem: GatewayCondition | undefined } {
  const results = refs.map((ref): string | GatewayCondition => {
    const { group = "", kind, name, namespace = from.namespace } = ref;
    if (group !== "" || kind !== "ConfigMap")
      return falseCondition(
        "ResolvedRefs",
        invalidKindReason,
        `${kind} "${name}" is not supported as a CA: use a ConfigMap`,
      );
    const grantProblem = missingGrantCondition(from, kind, ref, objects);
    if (grantProblem !== undefined) return grantProblem;
    const configMap = objects.configMap?.(namespace, name);
    const problem = configMap === undefined ? "does not exist" : "has no valid PEM certificates in the key ca.crt";
    return (
      (configMap && parseCaBundle(configMap)) ||
      falseCondition("ResolvedRefs", "InvalidCACertificateRef", `ConfigMap "${name}" ${problem}`)
    );
  });
  return {
    ca: results.filter((result) => typeof result === "string").join(""),
    problem: results.find((result) => typeof result !== "string"),
  };
}

/** Caches the parsed CA for each version of a ConfigMap, because routes are recomputed whenever an endpoint changes. */
const caCache = new WeakMap<Observed<ConfigMap>, string>();

function parseCaBundle(configMap: Observed<ConfigMap>): string {
  let ca = caCache.get(configMap);
  if (ca !== undefined) return ca;
  try {
    const blocks = pemBlocks(configMap.data?.["ca.crt"] ?? "", "CERTIFICATE");
    ca = blocks.map((pem) => new X509Certificate(pem).toString()).join("");
  } catch {
    ca = "";
  }
  caCache.set(configMap, ca);
  return ca;
}
