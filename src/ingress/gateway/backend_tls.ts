/** Decides which BackendTLSPolicy applies to a Service's port, and computes the policies' statuses. It does no I/O. */
import type { BackendTLSPolicy } from "../../kinds/gateway/backend_tls_policy.ts";
import type { Gateway } from "../../kinds/gateway/gateway.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { HttpBackend } from "../http_state.ts";
import {
  falseCondition,
  type GatewayCondition,
  type GatewayObjects,
  olderFirst,
  trueCondition,
  withAppendedMessage,
} from "./gateway_objects.ts";
import { resolveCaBundle } from "./tls_references.ts";

type Policy = Observed<BackendTLSPolicy>;

/** A Service's port that a route refers to. */
export interface PolicyTarget {
  readonly namespace: string;
  readonly name: string;
  readonly portName: string | undefined;
}

export interface PolicyReport {
  readonly policy: Policy;
  /** The Gateways with a route to one of the policy's Services. */
  readonly ancestors: readonly {
    readonly gateway: Observed<Gateway>;
    readonly conditions: readonly GatewayCondition[];
  }[];
}

interface ResolvedPolicy {
  /** Undefined if the policy is invalid. */
  readonly tls: HttpBackend["tls"];
  readonly accepted: GatewayCondition;
  readonly resolvedRefs: GatewayCondition;
}

/** The CRD's limit on the number of ancestors in a status. */
const maxAncestors = 16;

export class BackendTlsPolicies {
  readonly #objects: GatewayObjects;
  readonly #policies: readonly Policy[];
  /** The policies, oldest first, keyed by "NAMESPACE/SERVICE". */
  readonly #byService: ReadonlyMap<
    string,
    readonly { readonly policy: Policy; readonly sectionName: string | undefined }[]
  >;
  readonly #resolved = new Map<Policy, ResolvedPolicy>();
  /**
   * For each policy and Gateway, whether the policy takes effect on the Gateway's routes. The set contains true if it
   * takes effect on some route, and false if it has no effect on some route. The set can contain both.
   */
  readonly #uses = new Map<Policy, Map<Observed<Gateway>, Set<boolean>>>();

  constructor(objects: GatewayObjects) {
    this.#objects = objects;
    this.#policies = (objects.backendTlsPolicies ?? []).toSorted(olderFirst);
    const targets = this.#policies.flatMap((policy) =>
      policy.spec.targetRefs.filter(isService).map(({ name, sectionName }) => ({ policy, name, sectionName })),
    );
    this.#byService = Map.groupBy(targets, ({ policy, name }) => `${policy.metadata.namespace}/${name}`);
  }

  /**
   * Returns the TLS settings for a Service port, or undefined if no policy applies. "invalid" means that the policy is
   * invalid, so the backend cannot be verified and must not be called.
   */
  tlsFor({ namespace, name, portName }: PolicyTarget): HttpBackend["tls"] | "invalid" {
    const candidates = this.#byService.get(`${namespace}/${name}`) ?? [];
    const found =
      candidates.find(({ sectionName }) => sectionName !== undefined && sectionName === portName) ??
      candidates.find(({ sectionName }) => sectionName === undefined);
    return found && (this.#resolve(found.policy).tls ?? "invalid");
  }

  /**
   * Records that a route of `gateway` sends traffic to the target. `isApplied` is false for TCP, UDP and TLS
   * passthrough routes, because a BackendTLSPolicy has no effect on them.
   */
  recordUse({ namespace, name }: PolicyTarget, gateway: Observed<Gateway>, isApplied: boolean): void {
    for (const { policy } of this.#byService.get(`${namespace}/${name}`) ?? []) {
      const uses = this.#uses.get(policy) ?? new Map<Observed<Gateway>, Set<boolean>>();
      this.#uses.set(policy, uses.set(gateway, (uses.get(gateway) ?? new Set<boolean>()).add(isApplied)));
    }
  }

  /**
   * Returns a report for every policy. Policies without ancestors are included, so that stale ancestors can be removed
   * from their status.
   */
  reports(): PolicyReport[] {
    return this.#policies.map((policy) => {
      const uses = [...(this.#uses.get(policy) ?? [])].sort(([a], [b]) => olderFirst(a, b)).slice(0, maxAncestors);
      const ancestors = uses.map(([gateway, isAppliedValues]) => {
        const { accepted, resolvedRefs } = this.#resolve(policy);
        const remark = "the policy does not apply to TCPRoutes, UDPRoutes and TLS passthrough";
        const acceptedCondition = isAppliedValues.has(true)
          ? withAppendedMessage(
              this.#targetFailureCondition(policy) ?? accepted,
              isAppliedValues.has(false) ? remark : undefined,
            )
          : falseCondition("Accepted", "Invalid", remark);
        return { gateway, conditions: [acceptedCondition, resolvedRefs] };
      });
      return { policy, ancestors };
    });
  }

  #targetFailureCondition(policy: Policy): GatewayCondition | undefined {
    const { namespace = "" } = policy.metadata;
    for (const target of policy.spec.targetRefs) {
      const { kind, name, sectionName } = target;
      if (!isService(target))
        return falseCondition("Accepted", "Invalid", `${kind} "${name}" is not supported as a target: use a Service`);
      const ports = this.#objects.service(namespace, name)?.spec.ports;
      if (sectionName !== undefined && ports?.every((port) => port.name !== sectionName))
        return falseCondition("Accepted", "TargetNotFound", `Service "${name}" has no port named "${sectionName}"`);
      const oldestPolicy = this.#byService
        .get(`${namespace}/${name}`)
        ?.find((entry) => entry.sectionName === sectionName)?.policy;
      if (oldestPolicy !== policy)
        return falseCondition(
          "Accepted",
          "Conflicted",
          `the older policy "${oldestPolicy?.metadata.name}" applies to Service "${name}"`,
        );
    }
    return undefined;
  }

  #resolve(policy: Policy): ResolvedPolicy {
    const resolved = this.#resolved.get(policy) ?? resolvePolicy(policy, this.#objects);
    this.#resolved.set(policy, resolved);
    return resolved;
  }
}

const isService = ({ group, kind }: { readonly group: string; readonly kind: string }) =>
  group === "" && kind === "Service";

function resolvePolicy({ metadata: { namespace = "" }, spec }: Policy, objects: GatewayObjects): ResolvedPolicy {
  const { hostname, caCertificateRefs = [], wellKnownCACertificates, subjectAltNames = [] } = spec.validation;
  const { ca, problem } = resolveCaBundle(
    { kind: "BackendTLSPolicy", namespace },
    caCertificateRefs,
    "InvalidKind",
    objects,
  );
  const resolvedRefs = problem ?? trueCondition("ResolvedRefs");
  const invalidPolicy = (reason: string, message: string) => ({
    tls: undefined,
    accepted: falseCondition("Accepted", reason, message),
    resolvedRefs,
  });
  if (problem !== undefined && ca === "") return invalidPolicy("NoValidCACertificate", problem.message);
  if (ca === "" && wellKnownCACertificates !== "System")
    return invalidPolicy("Invalid", `wellKnownCACertificates ${wellKnownCACertificates} is not supported: use System`);
  const altNames = subjectAltNames.map((name) =>
    name.type === "URI"
      ? ({ type: "URI", value: name.uri ?? "" } as const)
      : ({ type: "DNS", value: name.hostname ?? "" } as const),
  );
  const verify = { name: hostname, ...(ca === "" ? {} : { ca }), ...(altNames.length === 0 ? {} : { altNames }) };
  const hasOptions = Object.keys(spec.options ?? {}).length > 0;
  return {
    tls: { serverName: hostname, verify },
    accepted: withAppendedMessage(
      trueCondition("Accepted"),
      hasOptions ? "options are not supported and have no effect" : undefined,
    ),
    resolvedRefs,
  };
}
