import { backendText, domainTexts, entryText, parseDomainText } from "../../compose/syntax/domain_text.ts";
import type { ConversionSettings, SettingsChange } from "./schema.ts";

/**
 * Extends a change that names the domain `to`, so that it takes the place of `from`. The service, the passwords, the
 * allow-list and the redirects move with it, unless the change sets them.
 */
export function withMovedHost(
  before: ConversionSettings,
  change: SettingsChange,
  { from, to }: { readonly from: string; readonly to: string },
): SettingsChange {
  const old = domainTexts(before)
    .map(parseDomainText)
    .find(({ host }) => host === from);
  const main = parseDomainText(change.host ?? "");
  const givenBackend = main.host === to ? backendText(main) : change.domains?.[to];
  const backend = givenBackend || (old === undefined ? "" : backendText(old));
  const wasMain = parseDomainText(before.host ?? "").host === from;
  const otherMain = main.host === to ? undefined : change.host;
  const place =
    wasMain && otherMain === undefined
      ? { host: entryText([to, backend]) }
      : { host: otherMain, domains: { ...change.domains, [from]: null, [to]: backend } };
  const moved = (name: "passwords" | "allowFrom") => {
    const value = before[name]?.[from];
    return value !== undefined && change[name] !== null && { [name]: { [from]: null, [to]: value, ...change[name] } };
  };
  const redirects = Object.entries(before.redirects ?? {}).flatMap(([source, target]) =>
    target === from ? [[source, to]] : [],
  );
  const movesRedirects = redirects.length > 0 && change.redirects !== null;
  return {
    ...change,
    ...place,
    ...moved("passwords"),
    ...moved("allowFrom"),
    ...(movesRedirects && { redirects: { ...Object.fromEntries(redirects), ...change.redirects } }),
  };
}
