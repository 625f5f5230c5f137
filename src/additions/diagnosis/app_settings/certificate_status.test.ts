import { expect, test } from "bun:test";
import { ingressOf, stored } from "../../../ingress/objects.test_support.ts";
import type { Event } from "../../../kinds/core/event_versions.ts";
import { type CertificateInput, certificateStatus } from "./certificate_status.ts";

const host = "shop.example.com";
const paths = [host, `www.${host}`].map((one) => ({ host: one, to: "web" }));
const managed = ingressOf("web", { paths, annotations: { "wherry.io/tls": "auto" } });
const withUserSecret = ingressOf("own", { paths, tls: [{ hosts: [host], secretName: "mine" }] });
const atMinute = (minute: number) => `2026-01-01T00:0${minute}:00Z`;

/**
 * Returns the certificate's state, or the reason if it is failing. `secret` is the Secret's metadata: null if the
 * Secret is missing, and undefined if it is unreadable. Each event is a [reason, message] pair, oldest first.
 */
function stateOf(
  ingress: typeof withUserSecret,
  secret: CertificateInput["secret"],
  ...reports: (readonly [string, string])[]
) {
  const involvedObject = { uid: ingress.metadata.uid };
  const events = reports.map(([reason, message], minute) =>
    stored<Event>({ metadata: { name: reason }, involvedObject, reason, message, lastTimestamp: atMinute(minute) }),
  );
  const status = certificateStatus({
    ingress,
    host,
    events,
    secret,
    nowMs: Date.parse(ingress.metadata.creationTimestamp),
  });
  return status.state === "failing" ? status.reason : status.state;
}

test("a managed certificate's state follows its latest event and its Secret", () => {
  const waits = ["CertificateWaits", `${host} has no address`] as const;
  expect(stateOf(managed, null)).toBe("pending");
  expect(stateOf(managed, null, waits)).toBe(waits[1]);
  expect(stateOf(managed, {}, waits, ["CertificateMade", `for ${host}`])).toBe("ready");
  expect(stateOf(managed, undefined, ["CertificateMade", `for ${host}`])).toBe("ready");
  expect(stateOf(managed, { creationTimestamp: "2020-01-01T00:00:00Z" })).toBe("pending");
  expect(stateOf(managed, { labels: { "wherry.io/tls": "internal" } })).toBe("pending");
});

test("a certificate failure for one host does not affect another host", () => {
  expect(
    stateOf(managed, {}, ["CertificateMade", `for ${host}`], ["CertificateWaits", `www.${host} has no address`]),
  ).toBe("ready");
});

test("a user-provided certificate is failing while its Secret is missing or unusable", () => {
  const unusable = ["TLSSecretUnusable", "wrong key"] as const;
  expect(stateOf(withUserSecret, null)).toBe("Secret mine does not exist");
  expect(stateOf(withUserSecret, {}, unusable)).toBe("wrong key");
  expect(stateOf(withUserSecret, { managedFields: [{ time: atMinute(5) }] }, unusable)).toBe("ready");
  expect(stateOf(ingressOf("plain", { paths }), null)).toBe("none");
});
