/**
 * Checks whether only the cluster's ACME account can get a certificate for a domain (RFC 8659 and RFC 8657). Otherwise,
 * anyone who holds the relay can pass an HTTP challenge for it.
 */
import { describeError } from "../../../env/log.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { addressInHost } from "../../../wherry_api/networking/apps_domain.ts";
import type { CaaCheck } from "../../../wherry_api/networking/relay_check.ts";

export interface AcmeAccount {
  readonly url: string;
  /** The names by which the CA knows itself in CAA records, such as "letsencrypt.org". */
  readonly issuers: readonly string[];
}

export interface CaaOptions {
  /** Returns one entry for each CAA record of exactly this name. Throws if the lookup fails. */
  resolveCaa(name: string): Promise<readonly { readonly issue?: string | undefined }[]>;
  account(): Promise<AcmeAccount>;
}

export async function checkCaa(options: CaaOptions, domain: string): Promise<CaaCheck> {
  if (domain.length > 253 || !/^([a-z\d-]{1,63}\.)+[a-z\d-]{1,63}$/.test(domain))
    throw new StatusError(400, "BadRequest", `${JSON.stringify(domain)} is not a domain: use one such as example.com`);
  if (addressInHost(domain) !== undefined)
    return { isRestricted: false, problem: "a name under sslip.io cannot have a CAA record" };
  let account: AcmeAccount;
  try {
    account = await options.account();
  } catch (error) {
    return { isRestricted: false, problem: `the cluster's ACME account is not known (${describeError(error)})` };
  }
  const [issuer] = account.issuers;
  if (issuer === undefined)
    return { isRestricted: false, problem: "the ACME server does not say which CAA records it accepts" };
  const problem = await findProblem(options, domain, account).catch(describeError);
  if (problem === undefined) return { isRestricted: true };
  return { isRestricted: false, problem, record: `${domain}. CAA 0 issue "${issuer}; accounturi=${account.url}"` };
}

/** Only the nearest name that has CAA records counts. */
async function findProblem(options: CaaOptions, domain: string, account: AcmeAccount): Promise<string | undefined> {
  const labels = domain.split(".");
  for (const name of labels.map((_, index) => labels.slice(index).join("."))) {
    const records = await options.resolveCaa(name);
    if (records.length === 0) continue;
    // A record without an issuer allows nobody.
    const grants = records.flatMap(({ issue }) => issue ?? []).filter((value) => !/^\s*(;|$)/.test(value));
    const others = grants.filter((value) => !namesAccount(value, account));
    if (others.length === grants.length) return `no CAA record of ${name} names the cluster's ACME account`;
    if (others.length === 0) return undefined;
    return `a CAA record of ${name} also allows other accounts (${JSON.stringify(others[0])})`;
  }
  return `${domain} has no CAA record`;
}

function namesAccount(value: string, { url, issuers }: AcmeAccount): boolean {
  const [issuer = "", ...parameters] = value.split(";").map((part) => part.trim());
  const accounts = parameters.flatMap((parameter) => /^accounturi\s*=\s*(.*)$/.exec(parameter)?.[1] ?? []);
  return issuers.includes(issuer.toLowerCase()) && accounts.length === 1 && accounts[0] === url;
}
