/** The form fields that give a Compose project or a Dockerfile app a domain. */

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

/** Omits empty fields. A pasted URL such as https://shop.example.com/ becomes its hostname. */
export function domainOf(form: DomainForm): DomainOptions {
  const host = form.host.trim().replace(/^https?:\/\/|\/$/g, "");
  return { ...(host ? { host, tls: form.tls } : {}), ...(form.port ? { port: Number(form.port) } : {}) };
}
