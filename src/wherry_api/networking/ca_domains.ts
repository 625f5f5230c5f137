/** The name constraints of an internal CA that Wherry has created. See src/control/ingress/acme/DESIGN.md. */
import * as z from "zod/mini";
import { tryParseJson } from "../../lib/json/try_parse.ts";

/** The key of the `CaDomains` in the CA's Secret and ConfigMap. It is absent unless Wherry has set constraints. */
export const caDomainsKey = "domains.json";

export const CaDomains = z.object({
  /** Identifies the CA, because the owner may put another one into the Secret. */
  publicKeySha256: z.string(),
  /** Each covers its subdomains. `addedAt` is absent for those that the CA has had from the start. */
  domains: z.array(z.object({ domain: z.string(), addedAt: z.optional(z.string()) })),
});
export type CaDomains = z.infer<typeof CaDomains>;

export const parseCaDomains = (text: string | undefined): CaDomains | undefined =>
  CaDomains.safeParse(tryParseJson(text ?? "")).data;

/** Returns the earliest entry that permits the host. */
export const caDomainOf = (domains: CaDomains["domains"], host: string) =>
  domains.find(({ domain }) => `.${host}`.endsWith(`.${domain}`));
