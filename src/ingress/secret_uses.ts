/**
 * Defines which parts of a Secret the ingress routes need for each purpose. Agents (worker nodes) receive only those
 * parts.
 */
import { createHash } from "node:crypto";
import type { Secret } from "../kinds/core/secret.ts";
import type { Observed } from "../kinds/kind.ts";
import { decodeFile } from "../lib/user_files/decode.ts";
import { parseTlsSecret } from "./certificates.ts";
import { detectHashScheme, hashesByUser, htpasswdLines } from "./htpasswd_file.ts";

/**
 * The purposes for which a route can use a Secret. "auth-file" and "auth-map" are ingress-nginx's two formats for basic
 * auth, and "traefik-users" is Traefik's. "challenges" is for pending ACME challenges.
 */
export type SecretUse = "certificate" | "ca" | "auth-file" | "auth-map" | "traefik-users" | "challenges";

type Data = Readonly<Record<string, string>>;

const decodeBase64 = (base64: string) => decodeFile(Buffer.from(base64, "base64"));
const firstField = (text: string) => /^\s*([^:\r\n]*)/.exec(text)?.[1]?.trim() ?? "";
const isHash = (hash: string) => typeof detectHashScheme(hash) === "string";

/**
 * Returns only the Secret data that is valid for `use`. A route therefore cannot leak an unrelated Secret just by
 * referring to it.
 */
export function secretDataFor(use: SecretUse, secret: Observed<Secret>): Data {
  const { data = {} } = secret;
  const filterData = (isNeeded: (key: string, value: string) => boolean): Data =>
    Object.fromEntries(Object.entries(data).filter(([key, value]) => isNeeded(key, value)));
  switch (use) {
    case "certificate":
      return "problem" in parseTlsSecret(secret) ? {} : filterData((key) => key === "tls.crt" || key === "tls.key");
    case "ca":
      return filterData((key) => key === "ca.crt" || key === "ca.crl");
    case "auth-file": {
      if (data.auth === undefined) return {};
      const users = [...hashesByUser(htpasswdLines(decodeBase64(data.auth)))].filter(([, hash]) => isHash(hash));
      return { auth: Buffer.from(users.map(([user, hash]) => `${user}:${hash}\n`).join("")).toString("base64") };
    }
    case "auth-map":
      return filterData((_, value) => isHash(firstField(decodeBase64(value))));
    case "traefik-users": {
      const users = traefikUsers(secret).filter((line) => isHash(line.split(":")[1] ?? ""));
      const [key = ""] = Object.keys(data);
      return users.length === 0 ? {} : { [key]: Buffer.from(users.join("\n")).toString("base64") };
    }
    case "challenges":
      return data;
  }
}

/** Reads the lines of a Secret's only key, or its user name and password. In Traefik, a user's last line wins. */
export function traefikUsers({ type, data = {} }: Observed<Secret>): string[] {
  const { username, password } = data;
  if (type === "kubernetes.io/basic-auth" && username && password)
    return [`${decodeBase64(username)}:{SHA}${createHash("sha1").update(password, "base64").digest("base64")}`];
  const [only, other] = Object.values(data);
  if (only === undefined || other !== undefined) return [];
  return [...hashesByUser(htpasswdLines(decodeBase64(only)).reverse())].map(([user, hash]) => `${user}:${hash}`);
}
