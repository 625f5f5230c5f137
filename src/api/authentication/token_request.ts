import { rfc3339 } from "../../env/clock.ts";
import { TokenRequest } from "../../kinds/authentication/token_request.ts";
import { checkMessage, TypeMismatch } from "../../kinds/machinery/check.ts";
import {
  badRequest,
  type FieldError,
  invalid,
  invalidValue,
  notFound,
  StatusError,
} from "../../kinds/meta/status_error.ts";
import type { StoredObject } from "../registry/object.ts";
import type { Procedure } from "../registry/registry.ts";
import { admitSubresource } from "../registry/verbs/admit.ts";
import type { ObjectReader } from "./object_reader.ts";
import { podTokenExpirationSeconds, type ServiceAccountTokens, type TokenSpec } from "./service_account_tokens.ts";

const kind = { group: "authentication.k8s.io", version: "v1", kind: "TokenRequest" };
const defaultSeconds = 3600;
const minSeconds = 600;
const maxSeconds = 2 ** 32;
const extendedSeconds = 365 * 86_400;

export interface TokenRequestOptions {
  readonly tokens: ServiceAccountTokens;
  readonly objects: ObjectReader;
  /** The default audiences. */
  readonly audiences: readonly string[];
}

/** Returns the handler for POST serviceaccounts/NAME/token. */
export function createTokenRequestHandler({
  tokens,
  objects,
  audiences: defaultAudiences,
}: TokenRequestOptions): Procedure {
  return async (registry, scope, request) => {
    const { namespace = "", kind: serviceAccountKind } = scope;
    const { name = "" } = request;
    const tokenRequest = parseTokenRequest(await admitSubresource(registry, scope, request, "CREATE", kind));
    const { boundObjectRef } = tokenRequest.spec;
    const expirationSeconds = Number(tokenRequest.spec.expirationSeconds ?? defaultSeconds);
    const errors: FieldError[] = [];
    const addError = (detail: string) => errors.push(invalidValue("spec.expirationSeconds", expirationSeconds, detail));
    if (expirationSeconds < minSeconds) addError("may not specify a duration less than 10 minutes");
    if (expirationSeconds > maxSeconds) addError("may not specify a duration larger than 2^32 seconds");
    // Wherry rejects every request with attestations, in one of two places:
    // - Here, if the token is not bound to a webhook configuration.
    // - Otherwise in `resolveBoundObjects`, because the feature gate for webhook bindings is off.
    const { attestations } = tokenRequest.spec;
    const detail = "attestations may only be specified with a webhook bound object reference";
    if (attestations && !boundObjectRef?.kind?.endsWith("WebhookConfiguration"))
      errors.push(invalidValue("spec.attestations", attestations, detail));
    if (errors.length > 0) throw invalid(kind, name, errors);

    const account = await objects.get("serviceaccounts", namespace, name);
    if (account === undefined) throw notFound(serviceAccountKind, name);
    const boundObjects = boundObjectRef && (await resolveBoundObjects(objects, namespace, name, boundObjectRef));
    const audiences = tokenRequest.spec.audiences.length === 0 ? defaultAudiences : tokenRequest.spec.audiences;
    // As in Kubernetes, a pod's default token stays valid for a year, because some clients never reload it. The
    // response still reports the requested lifetime.
    const shouldExtendLifetime =
      boundObjects?.pod !== undefined &&
      expirationSeconds === podTokenExpirationSeconds &&
      audiences.every((audience) => defaultAudiences.includes(audience));
    const token = await tokens.issue({
      namespace,
      account: nameAndUidOf(account),
      audiences,
      expirationSeconds: shouldExtendLifetime ? extendedSeconds : expirationSeconds,
      ...(shouldExtendLifetime ? { warnAfterSeconds: expirationSeconds } : {}),
      ...boundObjects,
    });
    const now = registry.clock.now();
    return {
      apiVersion: `${kind.group}/${kind.version}`,
      kind: kind.kind,
      metadata: { name, namespace, creationTimestamp: rfc3339(now) },
      spec: { ...tokenRequest.spec, audiences, expirationSeconds },
      status: { token, expirationTimestamp: rfc3339(now + expirationSeconds * 1000) },
    };
  };
}

function parseTokenRequest(body: unknown): TokenRequest {
  try {
    return checkMessage(TokenRequest, body).object;
  } catch (error) {
    if (!(error instanceof TypeMismatch)) throw error;
    throw badRequest(`TokenRequest in version "v1" cannot be handled as a TokenRequest: ${error.message}`, error);
  }
}

const nameAndUidOf = ({ metadata: { name, uid } }: StoredObject) => ({ name, uid });

async function resolveBoundObjects(
  objects: ObjectReader,
  namespace: string,
  serviceAccountName: string,
  reference: NonNullable<TokenRequest["spec"]["boundObjectRef"]>,
): Promise<Pick<TokenSpec, "pod" | "secret" | "node">> {
  const { apiVersion = "", kind: boundKind = "", name = "", uid = "" } = reference;
  const find = async (plural: string, inNamespace: string | undefined) => {
    const object = await objects.get(plural, inNamespace, name);
    if (object === undefined) throw notFound({ group: "", plural }, name);
    if (uid !== "" && uid !== object.metadata.uid)
      throw new StatusError(
        409,
        "Conflict",
        `Operation cannot be fulfilled on ${boundKind} "${name}": the UID in the bound object reference (${uid}) does not match the UID in record. The object might have been deleted and then recreated`,
        { name, kind: boundKind },
      );
    return object;
  };
  if (apiVersion !== "v1") throw badRequest(`cannot bind token to object of type ${apiVersion}, Kind=${boundKind}`);
  if (boundKind === "Secret") return { secret: nameAndUidOf(await find("secrets", namespace)) };
  if (boundKind === "Node") return { node: nameAndUidOf(await find("nodes", undefined)) };
  if (boundKind !== "Pod") throw badRequest(`cannot bind token to object of type /v1, Kind=${boundKind}`);
  const pod = await find("pods", namespace);
  const spec = typeof pod.spec === "object" && pod.spec !== null ? pod.spec : {};
  const podServiceAccount = "serviceAccountName" in spec ? spec.serviceAccountName : undefined;
  if (podServiceAccount !== serviceAccountName)
    throw badRequest(
      `cannot bind token for serviceaccount "${serviceAccountName}" to pod running with different serviceaccount name.`,
    );
  const nodeName = "nodeName" in spec && typeof spec.nodeName === "string" ? spec.nodeName : "";
  const node = nodeName === "" ? undefined : await objects.get("nodes", undefined, nodeName);
  return { pod: nameAndUidOf(pod), ...(node === undefined ? {} : { node: nameAndUidOf(node) }) };
}
