import { expect, test } from "bun:test";
import { certificateFindings, clusterCaName, isRenewedAutomatically } from "./certificate_findings.ts";

const dayMs = 86_400_000;

/**
 * Returns the finding IDs for a certificate with `remainingDays` left. "CertificateEnds" means that it expires soon.
 */
function findingIds(lifetimeDays: number, remainingDays: number, isRenewedAutomatically: boolean): string[] {
  const notAfterMs = lifetimeDays * dayMs;
  const certificate = { name: "c", notBeforeMs: 0, notAfterMs, command: "", isRenewedAutomatically };
  return certificateFindings(certificate, notAfterMs - remainingDays * dayMs).map(({ id }) => id);
}

test.each([1, 6, 45, 64, 90])(
  "an automatically renewed %d-day certificate is reported only once its renewal is overdue",
  (days) => {
    expect(findingIds(days, days, true)).toEqual([]);
    expect(findingIds(days, days * 0.3, true)).toEqual([]);
    expect(findingIds(days, days * 0.2, true)).toEqual(["CertificateEnds"]);
    expect(findingIds(days, 0, true)).toEqual(["CertificateInvalid"]);
  },
);

test("warnings for a manually renewed certificate start 7 to 21 days before it expires, depending on its lifetime", () => {
  expect([findingIds(365, 22, false), findingIds(45, 15, false)]).toEqual([[], []]);
  expect([findingIds(365, 20, false), findingIds(6, 6, false)]).toEqual([["CertificateEnds"], ["CertificateEnds"]]);
});

test("the `about` field keeps the wording 'the authority of the cluster' for the cluster CA, because alert settings match on it", () => {
  const certificate = { name: clusterCaName, notBeforeMs: 0, notAfterMs: dayMs, command: "" };
  expect(certificateFindings(certificate, 2 * dayMs)).toMatchObject([
    { about: "the authority of the cluster", finding: "Wherry's CA certificate expired on 1970-01-02" },
  ]);
});

test("Secrets issued by Wherry or cert-manager count as automatically renewed", () => {
  expect(isRenewedAutomatically({ labels: { "wherry.io/tls": "auto" } })).toBe(true);
  expect(isRenewedAutomatically({ annotations: { "cert-manager.io/certificate-name": "web" } })).toBe(true);
  expect(isRenewedAutomatically({})).toBe(false);
});
