import type { Secret } from "../kinds/core/secret.ts";
import type { Observed } from "../kinds/kind.ts";
import type { Ingress } from "../kinds/networking/ingress.ts";
import { certificateIn, matchesHost, type ServedCertificate } from "./certificates.ts";
import type { HttpCertificate } from "./http_state.ts";
import { tlsModeOf, tlsOf } from "./managed_tls.ts";
import type { Report } from "./report.ts";

/** The certificates of the hosts in Ingresses. If several Ingresses name a host, the first one wins. */
export class HostCertificates {
  readonly #byHost = new Map<string, ServedCertificate>();
  readonly #nowMs: number;

  constructor(nowMs: number) {
    this.#nowMs = nowMs;
  }

  /** What is wrong is told, and the rest is served. */
  add(ingress: Observed<Ingress>, secretOf: (name: string) => Observed<Secret> | undefined, report: Report): void {
    for (const { hosts = [], secretName } of tlsOf(ingress)) {
      if (!secretName) continue;
      const secret = secretOf(secretName);
      const named = `Secret "${secretName}"`;
      if (secret === undefined) {
        // Who makes it says how that goes.
        if (tlsModeOf(ingress) !== undefined) continue;
        report(
          "TLSSecretMissing",
          `${named} does not exist: create it with "kubectl create secret tls". Until then, HTTPS uses a self-signed certificate`,
        );
        continue;
      }
      const found = certificateIn(secret);
      if ("problem" in found) {
        report("TLSSecretUnusable", `${named} ${found.problem}`);
        continue;
      }
      if (found.notAfterMs < this.#nowMs) {
        const ended = new Date(found.notAfterMs).toISOString().slice(0, 10);
        report(
          "TLSCertificateEnded",
          `the certificate in ${named} expired on ${ended}, so browsers reject it: renew it`,
        );
      }
      for (const host of (hosts.length > 0 ? hosts : found.names).map((one) => one.toLowerCase())) {
        if (!matchesHost(found.names, host))
          report(
            "TLSHostMismatch",
            `the certificate in ${named} is for ${found.names.join(", ") || "no name"}, not for ${host}, so browsers reject it`,
          );
        if (!this.#byHost.has(host)) this.#byHost.set(host, found);
      }
    }
  }

  has(host: string): boolean {
    return this.#byHost.has(host) || this.#byHost.has(host.replace(/^[^.]+/, "*"));
  }

  /** Names in full come first: the first that fits is taken. */
  list(): HttpCertificate[] {
    const hostsOf = new Map<ServedCertificate, string[]>();
    for (const [host, certificate] of this.#byHost)
      hostsOf.set(certificate, [...(hostsOf.get(certificate) ?? []), host]);
    const part = (isWanted: (host: string) => boolean) =>
      [...hostsOf].flatMap(([{ certificate, key }, all]) => {
        const hosts = all.filter(isWanted).sort();
        return hosts.length === 0 ? [] : [{ hosts, certificate, key }];
      });
    return [...part((host) => !host.startsWith("*.")), ...part((host) => host.startsWith("*."))];
  }
}
