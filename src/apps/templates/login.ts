/** Finds the login of an app that is from a template. The web console imports this file. */

import { urlOfHost } from "../../wherry_api/networking/apps_domain.ts";
import { domainPasswordVariable, domainUser, headerOf } from "../compose/project/header.ts";
import { everyDomain } from "../compose/syntax/domain_text.ts";
import { generatedLogin } from "../model/settings/password_hash.ts";

type Row = readonly [label: string, value: string];

/** `passwords` is the app's setting. The result is empty if the owner has removed or replaced that password. */
export function domainLoginOf(
  values: Readonly<Record<string, string>>,
  passwords: Readonly<Record<string, string>> | undefined,
): Row[] {
  const password = values[domainPasswordVariable];
  if (!password || !Object.values(passwords ?? {}).includes(generatedLogin(domainUser, password))) return [];
  return [
    ["User", domainUser],
    ["Password", password],
  ];
}

/**
 * `values` are the app's generated variables, and its own on top. If the file's header names no password, as in
 * Coolify's templates, the result has every generated user name and password.
 */
export function loginOf(text: string, values: Readonly<Record<string, string>>): Row[] {
  const header = headerOf(text);
  if (!header.has("password"))
    return Object.entries(values).filter(([name]) => /^SERVICE_((LOWERCASE)?USER|PASSWORD)/.test(name));
  const resolve = (key: string) =>
    header
      .get(key)
      ?.replace(/\$\{?(\w+)\}?/g, (_, name: string) => (Object.hasOwn(values, name) && values[name]) || "");
  const rows: Row[] = [
    ["User", resolve("user") ?? ""],
    ["Password", resolve("password") ?? ""],
  ];
  return resolve("password") ? rows.filter(([, value]) => value !== "") : [];
}

/** Returns the address of the login page, or undefined if the app has no domain. */
export function loginUrlOf(
  text: string,
  hostname: string | undefined,
  httpsRedirect?: string,
  passwords: Readonly<Record<string, string>> = {},
): string | undefined {
  // A domain with a password has HTTPS even with --no-https-redirect (../load/login_over_https.ts).
  const hasHttps =
    httpsRedirect !== "off" || [everyDomain, hostname ?? ""].some((key) => Object.hasOwn(passwords, key));
  const path = /^\/[\w./-]*$/.exec(headerOf(text).get("login-path") ?? "")?.[0] ?? "";
  return hostname ? urlOfHost(hostname, hasHttps ? "internal" : undefined) + path : undefined;
}
