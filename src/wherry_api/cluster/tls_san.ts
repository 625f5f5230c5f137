/** The extra subject alternative names (SANs) of the API server's certificate. */

import { dnsSubdomainProblems } from "../../kinds/machinery/names.ts";
import { ipFamily } from "../../lib/ip.ts";

/** The ConfigMap whose values are the SANs that every server adds to its certificate. `wherry connect` writes it. */
export const tlsSanConfigMap = { namespace: "kube-system", name: "wherry-tls-san" } as const;

/** Whether the text is an IP address, a lower-case DNS name or a wildcard such as *.example.com. */
export function isValidSan(text: string): boolean {
  if (ipFamily(text) !== undefined) return true;
  // A name with only digits and dots is a mistyped IP address.
  return !/^[\d.]+$/.test(text) && dnsSubdomainProblems(text.replace(/^\*\./, "")).length === 0;
}
