import { ingressClassKind } from "../../kinds/networking/ingress_class.ts";
import { traefikController, traefikGroup } from "../../kinds/traefik/objects.ts";
import { fieldOf } from "../../lib/record.ts";
import { collectionPrefix } from "../registry/storage/keys.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import { type AdmissionPlugin, type AdmissionRequest, admissionForbidden } from "./admission.ts";

/** Rejects a TLSOption with client certificates unless Traefik is installed, because Wherry would not enforce it. */
export function traefikClientAuth(storage: ObjectStorage): AdmissionPlugin {
  const requireTraefik = async (request: AdmissionRequest) => {
    // A cache could lag, and Traefik's chart creates its class just before its TLSOptions.
    const { entries } = await storage.list(collectionPrefix(ingressClassKind));
    if (entries.some(({ object }) => fieldOf(object, "spec", "controller") === traefikController)) return;
    throw admissionForbidden(
      request,
      "Wherry serves Traefik's routes and does not enforce clientAuth, so they would need no client certificate. Replace those routes with an Ingress that has the annotation nginx.ingress.kubernetes.io/auth-tls-secret. To use Traefik instead, install it first, with its IngressClass",
    );
  };
  return {
    name: "TraefikClientAuth",
    validate(request) {
      const { kind, object } = request;
      const isTlsOption = kind.plural === "tlsoptions" && [traefikGroup, "traefik.containo.us"].includes(kind.group);
      if (!isTlsOption || object === undefined || object.metadata.deletionTimestamp) return undefined;
      return fieldOf(object, "spec", "clientAuth") ? requireTraefik(request) : undefined;
    },
  };
}
