import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkImmutable, type Errors } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { invalidValue, requiredValue } from "../meta/status_error.ts";
import { boolean, bytes, type DeepReadonly, type Infer, map, message, optional, string } from "../schema.ts";
import { checkImmutableData, checkKeys, checkSize } from "./config_data_validation.ts";

export const Secret = message("io.k8s.api.core.v1.Secret", {
  apiVersion: optional([], string),
  data: optional(2, map(bytes)),
  immutable: optional(5, boolean),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  stringData: optional(4, map(string)),
  type: optional(3, string),
});
export type Secret = Infer<typeof Secret>;

/** Merges stringData into data. stringData takes precedence, and is never stored or returned. */
function mergeStringData(secret: Secret): void {
  if (secret.stringData === undefined) return;
  const { stringData } = secret;
  delete secret.stringData;
  const entries = Object.entries(stringData).map(([key, text]) => [key, base64OfText(text)] as const);
  if (entries.length > 0) secret.data = { ...secret.data, ...Object.fromEntries(entries) };
}

function base64OfText(text: string): string {
  let binary = "";
  for (const byte of new TextEncoder().encode(text)) binary += String.fromCharCode(byte);
  return btoa(binary);
}

type Content = DeepReadonly<Pick<Secret, "immutable" | "data">>;

/** Validates the keys that each built-in Secret type requires. */
function validateKeysForType({ type, data = {}, metadata }: Secret): Errors {
  const requireKeys = (...keys: string[]) =>
    keys.filter((key) => !Object.hasOwn(data, key)).map((key) => requiredValue(`data[${key}]`));
  switch (type) {
    case "kubernetes.io/service-account-token": {
      const accountNameAnnotation = "kubernetes.io/service-account.name";
      return metadata?.annotations?.[accountNameAnnotation]
        ? []
        : [requiredValue(`metadata.annotations[${accountNameAnnotation}]`)];
    }
    case "kubernetes.io/dockercfg":
      return [...requireKeys(".dockercfg"), ...validateJson(data, ".dockercfg")];
    case "kubernetes.io/dockerconfigjson":
      return [...requireKeys(".dockerconfigjson"), ...validateJson(data, ".dockerconfigjson")];
    case "kubernetes.io/basic-auth":
      return Object.hasOwn(data, "username") || Object.hasOwn(data, "password")
        ? []
        : requireKeys("username", "password");
    case "kubernetes.io/ssh-auth":
      return data["ssh-privatekey"] ? [] : [requiredValue("data[ssh-privatekey]")];
    case "kubernetes.io/tls":
      return requireKeys("tls.crt", "tls.key");
    default:
      return [];
  }
}

function validateJson(data: Readonly<Record<string, string>>, key: string): Errors {
  const text = data[key];
  if (text === undefined) return [];
  try {
    JSON.parse(new TextDecoder().decode(Uint8Array.from(atob(text), (char) => char.charCodeAt(0))));
    return [];
  } catch (error) {
    // The parser's message is not used, because it may quote the Secret's content.
    const detail = error instanceof SyntaxError ? "must be valid JSON" : String(error);
    return [invalidValue(`data[${key}]`, "<secret contents redacted>", detail)];
  }
}

export const secretKind = defineKind<typeof Secret>({
  group: "",
  version: "v1",
  kind: "Secret",
  plural: "secrets",
  singular: "secret",
  namespaced: true,
  schema: Secret,
  columns: [
    nameColumn,
    { name: "Type", type: "string", description: "The type of the Secret.", cell: ({ type }) => type ?? "" },
    {
      name: "Data",
      type: "integer",
      description: "The number of keys.",
      cell: ({ data = {} }) => Object.keys(data).length,
    },
    ageColumn,
  ],
  selectableFields: { type: (secret) => secret.type ?? "" },
  defaults(secret) {
    secret.type ||= "Opaque";
    mergeStringData(secret);
  },
  validate(secret, { old }) {
    const data = secret.data ?? {};
    return [
      ...checkKeys(data, "data"),
      ...checkSize({}, data),
      ...validateKeysForType(secret),
      ...(old === undefined
        ? []
        : [...checkImmutable(secret.type, old.type, "type"), ...checkImmutableData<Content>(secret, old, ["data"])]),
    ];
  },
});
