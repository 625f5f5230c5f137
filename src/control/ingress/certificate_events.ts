import type { EventRecorder, EventSubject } from "../../client/events.ts";
import {
  eventHostsAnnotation,
  eventRelayedAnnotation,
  interimReason,
} from "../../wherry_api/networking/tls_annotation.ts";
import type { ControlContext } from "../context.ts";
import { type CertificateSpec, hasInterimCertificate } from "./certificate_plan.ts";

type EventType = "Normal" | "Warning";

/** Events expire after an hour, so an ongoing state is reported again at this interval. */
export const eventRepeatMs = 1_800_000;

/** Reports a certificate's state as events on its Ingresses, and in the log. */
export class CertificateEvents {
  readonly #recorder: EventRecorder;
  readonly #context: Pick<ControlContext, "clock" | "log">;
  readonly #isRelayed: (host: string) => boolean;
  readonly #reportedAtMs = new Map<string, number>();

  constructor(
    recorder: EventRecorder,
    context: Pick<ControlContext, "clock" | "log">,
    isRelayed: (host: string) => boolean,
  ) {
    this.#isRelayed = isRelayed;
    this.#recorder = recorder;
    this.#context = context;
  }

  /**
   * Reports an ongoing state. Safe to call on every reconcile, because an Ingress gets the same message at most once
   * per `eventRepeatMs`.
   */
  reportState(spec: CertificateSpec, type: EventType, reason: string, message: string, hosts?: string[]): void {
    const nowMs = this.#context.clock.monotonicMs();
    for (const [key, atMs] of this.#reportedAtMs) if (nowMs - atMs >= eventRepeatMs) this.#reportedAtMs.delete(key);
    const ingresses = spec.ingresses.filter(({ metadata }) => !this.#reportedAtMs.has(`${metadata.uid} ${message}`));
    for (const { metadata } of ingresses) this.#reportedAtMs.set(`${metadata.uid} ${message}`, nowMs);
    if (ingresses.length > 0) this.#report({ ...spec, ingresses }, type, reason, message, hosts);
  }

  reportIssued(spec: CertificateSpec, message: string, hosts?: string[]): void {
    this.#report(spec, "Normal", "CertificateMade", message, hosts);
  }

  /** Reports lego's output on the zones' Secret, whose events the users of other namespaces cannot read. */
  reportLegoOutput(zonesSecret: EventSubject, message: string): void {
    this.#recorder.report(zonesSecret, "Warning", "DNSChallengeFailed", message);
  }

  #report(spec: CertificateSpec, type: EventType, reason: string, message: string, hosts: string[] = []): void {
    // The internal CA serves such a name meanwhile, and may do so permanently, so its app has no fault.
    if (type === "Warning" && hasInterimCertificate(spec)) {
      this.#report(
        spec,
        "Normal",
        interimReason,
        `Wherry's own CA is used until a public one succeeds: ${message}`,
        hosts,
      );
      return;
    }
    const isRelayed = (hosts.length > 0 ? hosts : spec.hosts).some(this.#isRelayed);
    const annotations = {
      [eventHostsAnnotation]: hosts.join(),
      ...(isRelayed && { [eventRelayedAnnotation]: "true" }),
    };
    for (const ingress of spec.ingresses) this.#recorder.report(ingress, type, reason, message, undefined, annotations);
    const fields = { secret: `${spec.namespace}/${spec.secretName}`, reason, message };
    if (type === "Warning") this.#context.log.warn("certificate not issued", fields);
    else this.#context.log.info("certificate", fields);
  }
}
