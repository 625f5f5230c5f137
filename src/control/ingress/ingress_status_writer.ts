import type { EventRecorder } from "../../client/events.ts";
import { unknownClassProblem } from "../../ingress/ingress_classes.ts";
import type { IngressFinding, IngressRoutes } from "../../ingress/ingress_routes.ts";
import { lostAccessControl } from "../../ingress/lost_access_control.ts";
import { effectiveTlsOf } from "../../ingress/managed_tls.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { type Ingress, ingressKind } from "../../kinds/networking/ingress.ts";
import type { IngressClass } from "../../kinds/networking/ingress_class.ts";
import { rejectionReasons, rulesAcceptedReason } from "../../wherry_api/networking/host_record.ts";
import { routeKindOf } from "../../wherry_api/networking/ingress_route.ts";
import { eventHostsAnnotation } from "../../wherry_api/networking/tls_annotation.ts";
import type { ControlContext } from "../context.ts";
import type { ErrorCollector } from "../error_collector.ts";
import { jsonEqual } from "../json_equal.ts";
import { FindingDebouncer } from "./finding_debouncer.ts";
import type { TakenPort } from "./serving_nodes.ts";

/**
 * Selects the node addresses to list in an Ingress's status: "all" (the default) for every node that serves the
 * Ingress, or "one" for a single node.
 */
const addressesAnnotation = "wherry.io/addresses";

/**
 * Returns the addresses to list in the Ingress's status. If the annotation is "one", the listed address stays the same
 * for as long as its node serves Ingresses.
 */
function listedAddresses({ metadata, status }: Observed<Ingress>, nodeAddresses: readonly string[]): readonly string[] {
  if (metadata.annotations?.[addressesAnnotation] !== "one") return nodeAddresses;
  const currentAddress = nodeAddresses.find((address) =>
    status?.loadBalancer?.ingress?.some(({ ip }) => ip === address),
  );
  return currentAddress === undefined ? nodeAddresses.slice(0, 1) : [currentAddress];
}

function invalidAnnotationFindings(ingress: Observed<Ingress>): IngressFinding[] {
  const value = ingress.metadata.annotations?.[addressesAnnotation] ?? "all";
  if (value === "one" || value === "all") return [];
  const message = `the annotation ${addressesAnnotation} is ${JSON.stringify(value)}, so all addresses are listed: use "one" or "all"`;
  return [{ ingress, type: "Warning", reason: "AnnotationIgnored", message }];
}

interface ServingState {
  readonly addresses: readonly string[];
  readonly takenPorts: readonly TakenPort[];
  readonly portProblems: readonly string[];
  readonly classes: readonly Observed<IngressClass>[];
}

/** Writes each Ingress's addresses to its status, and reports its problems as events. */
export class IngressStatusWriter {
  readonly #context: Pick<ControlContext, "client" | "clock">;
  readonly #events: EventRecorder;
  readonly #debouncer = new FindingDebouncer();
  /** The UIDs of the Ingresses whose addresses this controller has written. */
  readonly #uidsWithWrittenStatus = new Set<string>();
  /** The UIDs of the Ingresses for which a rejection has been reported. */
  #reportedRejections = new Set<string>();

  constructor(context: Pick<ControlContext, "client" | "clock">, events: EventRecorder) {
    this.#context = context;
    this.#events = events;
  }

  /** Writes the statuses and reports the events. Returns the delay before the next reconcile, if one is needed. */
  async update(
    { served, rejectedUids, findings }: IngressRoutes,
    allIngresses: readonly Observed<Ingress>[],
    { addresses, takenPorts, portProblems, classes }: ServingState,
    failures: ErrorCollector,
  ): Promise<number | undefined> {
    const portFindings = served.flatMap((ingress) =>
      portProblems.map((message): IngressFinding => ({ ingress, type: "Warning", reason: "PortTaken", message })),
    );
    const classFindings = allIngresses.flatMap((ingress): IngressFinding[] => {
      const messages = {
        ClassUnknown: unknownClassProblem(ingress, classes),
        AccessControlLost: lostAccessControl(ingress, classes),
      };
      return Object.entries(messages).flatMap(([reason, message]) =>
        message ? { ingress, type: "Warning", reason, message } : [],
      );
    });
    const problems = [...findings, ...portFindings, ...classFindings, ...served.flatMap(invalidAnnotationFindings)];
    const { toReport, requeueAfterMs } = this.#debouncer.update(problems, this.#context.clock.monotonicMs());
    for (const { ingress, type, reason, message, hosts } of toReport)
      this.#events.report(ingress, type, reason, message, undefined, hosts && { [eventHostsAnnotation]: hosts.join() });
    const isRejection = ({ reason }: IngressFinding) => rejectionReasons.includes(reason);
    for (const { ingress } of toReport.filter(isRejection)) this.#reportedRejections.add(ingress.metadata.uid);
    const stillRejected = new Set(findings.filter(isRejection).map(({ ingress }) => ingress.metadata.uid));
    for (const ingress of served)
      if (this.#reportedRejections.has(ingress.metadata.uid) && !stillRejected.has(ingress.metadata.uid))
        this.#events.report(ingress, "Normal", rulesAcceptedReason, "all hosts of this Ingress are served now");
    this.#reportedRejections = this.#reportedRejections.intersection(stillRejected);
    const servedUids = new Set(served.map(({ metadata }) => metadata.uid));
    for (const ingress of served) {
      this.#uidsWithWrittenStatus.add(ingress.metadata.uid);
      const neededPort = effectiveTlsOf(ingress).length > 0 ? 443 : 80;
      const reachable = addresses.filter(
        (address) => !takenPorts.some((taken) => taken.address === address && taken.port === neededPort),
      );
      const listed = rejectedUids.has(ingress.metadata.uid) ? [] : listedAddresses(ingress, reachable);
      await failures.attempt(() => this.#write(ingress, listed));
    }
    for (const ingress of allIngresses)
      if (this.#uidsWithWrittenStatus.has(ingress.metadata.uid) && !servedUids.has(ingress.metadata.uid))
        await failures.attempt(() => this.#write(ingress, []));
    if (failures.isEmpty)
      for (const uid of this.#uidsWithWrittenStatus) if (!servedUids.has(uid)) this.#uidsWithWrittenStatus.delete(uid);
    return requeueAfterMs;
  }

  async #write(ingress: Observed<Ingress>, addresses: readonly string[]): Promise<void> {
    // An IngressRoute has no status.
    if (routeKindOf(ingress) !== "Ingress") return;
    const loadBalancer = addresses.length === 0 ? {} : { ingress: addresses.map((ip) => ({ ip })) };
    if (jsonEqual(ingress.status?.loadBalancer ?? {}, loadBalancer)) return;
    const changed = { ...mutableCopy(ingress), status: { loadBalancer } };
    await this.#context.client.updateStatus(ingressKind, changed);
  }
}
