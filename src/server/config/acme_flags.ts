/** The flags of `wherry up` for the ACME CA that issues certificates to Ingresses. */
import { z } from "zod";
import { absolutePathSchema, ConfigError, type Setting } from "./settings.ts";

export const acmeFlags: readonly Setting[] = [
  {
    name: "acme-directory-url",
    value: "URL",
    help: "ACME directory of the CA for Ingresses with wherry.io/tls: auto",
    defaultDescription: "Let's Encrypt",
  },
  {
    name: "acme-ca-file",
    value: "FILE",
    help: "CA bundle that verifies the ACME server, in PEM format",
    defaultDescription: "the system CAs",
  },
  { name: "acme-email", value: "ADDRESS", help: "Contact address of the ACME account" },
  { name: "acme-eab-kid", value: "ID", help: "Key ID for external account binding, if the CA requires it" },
  { name: "acme-eab-hmac-key", value: "KEY", help: "HMAC key for external account binding, in base64url" },
];

export const acmeFlagShapes = {
  "acme-directory-url": z
    .url({ protocol: /^https?$/, error: "must be an https URL" })
    .default("https://acme-v02.api.letsencrypt.org/directory"),
  "acme-ca-file": absolutePathSchema.optional(),
  "acme-email": z.email({ error: "must be an address such as ops@example.com" }).optional(),
  "acme-eab-kid": z.string().min(1).optional(),
  // The key's format is checked in `acmeSettingsOf` instead of here, because a schema error would print the secret key.
  "acme-eab-hmac-key": z.string().optional(),
};

export interface AcmeSettings {
  readonly directoryUrl: string;
  readonly caFile: string | undefined;
  readonly email?: string | undefined;
  readonly externalAccount?: { readonly keyId: string; readonly hmacKey: string } | undefined;
}

/** Converts the flag values into ACME settings. Throws ConfigError if they are invalid. */
export function acmeSettingsOf(
  values: z.infer<z.ZodObject<typeof acmeFlagShapes>>,
  sourceOf: (name: string) => string,
): AcmeSettings {
  const { "acme-eab-kid": keyId, "acme-eab-hmac-key": hmacKey } = values;
  const settings = {
    directoryUrl: values["acme-directory-url"],
    caFile: values["acme-ca-file"],
    email: values["acme-email"],
  };
  if (keyId === undefined && hmacKey === undefined) return settings;
  if (keyId === undefined || hmacKey === undefined) {
    const [given, missing] = keyId ? ["acme-eab-kid", "acme-eab-hmac-key"] : ["acme-eab-hmac-key", "acme-eab-kid"];
    throw new ConfigError(`${sourceOf(given)} requires --${missing}: your CA provides both values`);
  }
  if (!/^[\w+/-]{2,}={0,2}$/.test(hmacKey))
    throw new ConfigError(
      `${sourceOf("acme-eab-hmac-key")} is not base64url: copy the key exactly as your CA shows it`,
    );
  return { ...settings, externalAccount: { keyId, hmacKey } };
}
