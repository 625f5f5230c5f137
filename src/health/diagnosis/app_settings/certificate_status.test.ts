import { expect, test } from "bun:test";
import { ingressOf, stored } from "../../../ingress/objects.test_support.ts";
import type { Event } from "../../../kinds/core/event_versions.ts";
import { type CertificateInput, certificateStatus } from "./certificate_status.ts";

const host = "shop.example.com";
const paths = [host, `www.${host}`].map((one) => ({ host: one, to: "web" }));
const withManagedCertificate = ingressOf("web", { paths, annotations: { "wherry.io/tls": "auto" } });
const withUserSecret = ingressOf("own", { paths, tls: [{ hosts: [host], secretName: "mine" }] });
const createdMs = Date.parse(withManagedCertificate.metadata.creationTimestamp);
const atMinute = (minute: number) => new Date(createdMs + minute * 60_000).toISOString();

/**
 * Returns the certificate's state, or the reason if it is failing. `secret` is the Secret's metadata: null if the
 * Secret is missing, and undefined if it is unreadable. The events are given oldest first.
 */
function stateOrFailure(
  ingress: typeof withUserSecret,
  secret: CertificateInput["secret"],
  ...eventPairs: (readonly [reason: string, message: string, hosts?: string])[]
) {
  const involvedObject = { uid: ingress.metadata.uid };
  const events = eventPairs.map(([reason, message, hosts], minute) =>
    stored<Event>({
      metadata: { name: reason, annotations: hosts === undefined ? {} : { "wherry.io/certificate-hosts": hosts } },
      involvedObject,
      reason,
      message,
      lastTimestamp: atMinute(minute),
    }),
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

test("the state of a Wherry-managed certificate depends on the latest event and on the Secret", () => {
  const waitingEvent = ["CertificateWaits", `${host} has no address`] as const;
  expect(stateOrFailure(withManagedCertificate, null)).toBe("pending");
  expect(stateOrFailure(withManagedCertificate, null, waitingEvent)).toBe(waitingEvent[1]);
  expect(stateOrFailure(withManagedCertificate, {}, waitingEvent, ["CertificateMade", `for ${host}`])).toBe("ready");
  expect(stateOrFailure(withManagedCertificate, undefined, ["CertificateMade", `for ${host}`])).toBe("ready");
  expect(stateOrFailure(withManagedCertificate, { creationTimestamp: "2020-01-01T00:00:00Z" })).toBe("pending");
  expect(stateOrFailure(withManagedCertificate, { labels: { "wherry.io/tls": "internal" } })).toBe("pending");
});

test("a certificate failure for one host does not affect another host", () => {
  expect(
    stateOrFailure(
      withManagedCertificate,
      {},
      ["CertificateMade", `for ${host}`],
      ["CertificateWaits", `www.${host} has no address`, `www.${host}`],
    ),
  ).toBe("ready");
});

test("an event's annotation names its hosts, whatever its message says", () => {
  const stateAfter = (message: string, hosts: string) =>
    stateOrFailure(withManagedCertificate, {}, ["CertificateWaits", message, hosts]);
  expect(stateAfter(`it is an alias of ${host}`, `www.${host}`)).toBe("ready");
  for (const hosts of [host, ""]) expect(stateAfter(`unlike www.${host}`, hosts)).toBe(`unlike www.${host}`);
});

test("a user-provided certificate is failing while its Secret is missing or unusable", () => {
  const unusable = ["TLSSecretUnusable", "wrong key"] as const;
  expect(stateOrFailure(withUserSecret, null)).toBe("Secret mine does not exist");
  expect(stateOrFailure(withUserSecret, {}, unusable)).toBe("wrong key");
  expect(stateOrFailure(withUserSecret, { managedFields: [{ time: atMinute(5) }] }, unusable)).toBe("ready");
  expect(stateOrFailure(ingressOf("plain", { paths }), null)).toBe("none");
});

test("ignores a failure that a clock which was ahead has dated", () => {
  const ingress = withManagedCertificate;
  const nowMs = Date.parse(ingress.metadata.creationTimestamp);
  const stateWithFailureAt = (atMs: number) => {
    const lastTimestamp = new Date(atMs).toISOString();
    const involvedObject = { uid: ingress.metadata.uid };
    const event = stored<Event>({
      metadata: { name: "a" },
      involvedObject,
      reason: "CertificateFailed",
      lastTimestamp,
    });
    return certificateStatus({ ingress, host, events: [event], secret: {}, nowMs }).state;
  };
  expect([nowMs, nowMs + 400 * 86_400_000].map(stateWithFailureAt)).toEqual(["failing", "ready"]);
});
