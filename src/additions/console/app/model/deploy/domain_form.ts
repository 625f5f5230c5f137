/** The form fields for assigning a domain name to an app that is deployed from a Compose file or a Dockerfile. */

import type { DomainOptions } from "../../../../compose/domain.ts";
import type { TlsMode } from "../../../../wherry_api/networking/tls_annotation.ts";

export interface DomainForm {
  readonly host: string;
  readonly port: string;
  readonly tls: TlsMode;
}

export const domainFormOf = ({ host = "", port, tls = "auto" }: DomainOptions): DomainForm => ({
  host,
  tls,
  port: `${port ?? ""}`,
});

/**
 * Converts the form to deploy options, omitting empty fields. A pasted URL such as https://shop.example.com/ is reduced
 * to its hostname.
 */
export function domainOf(form: DomainForm): DomainOptions {
  const host = form.host.trim().replace(/^https?:\/\/|\/$/g, "");
  return { ...(host ? { host, tls: form.tls } : {}), ...(form.port ? { port: Number(form.port) } : {}) };
}
