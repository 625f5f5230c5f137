/**
 * Decides which namespace owns each hostname, and which other namespaces (guests) may use it. The leader records each
 * namespace's role for each host (see `HostRole`) in an annotation on the Namespace. DESIGN.md has the rules.
 */

import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Observed } from "../../kinds/kind.ts";
import {
  type HostRole,
  hostReleaseNotice,
  recordedHostRoles,
  shareHostsAnnotation,
} from "../../wherry_api/networking/host_record.ts";
import type { RefusedRule } from "../report.ts";
import { describePathClaim, isPathClaim, isPathClaimOnPort, rootPathClaim } from "./hostless_paths.ts";

/** An object's use of a hostname. */
export interface HostClaim {
  readonly namespace: string;
  /** The hostname, in lower case. "" means every host, in which case ownership is per path (see hostless_paths.ts). */
  readonly host: string;
  /**
   * How the object uses the host:
   * - "console": Wherry's web console is served there.
   * - "route": an ordinary route.
   * - "secondary": an addition to another route, such as a canary or an ACME solver.
   * - "certificate": only a certificate names the host. Such a claim never makes its namespace the owner.
   *
   * If a host has no recorded owner, the kinds take precedence in this order.
   */
  readonly kind: (typeof claimKinds)[number];
  /** A sort key that puts the claims of older objects first. */
  readonly ageSortKey: string;
  /** Set for a Gateway API claim, whose wildcard can match more than one label. */
  readonly isMultiLabel?: boolean;
  /**
   * Identifies the Gateway listener that serves the host. For a claim on a host-less path, it identifies the whole
   * Gateway.
   */
  readonly listener?: string;
  readonly sharedWith?: readonly string[] | undefined;
}

const claimKinds = ["console", "route", "secondary", "certificate"] as const;

/** A pseudo-hostname that represents the default backend for unknown hosts, so that it can be owned like a host. */
export const defaultBackendPseudoHost = "(default backend)";

/**
 * The namespace whose ownership record shows that host ownership is in effect. Versions before 0.2.1 had no such
 * records, and let namespaces share any host. After an upgrade, the leader writes this namespace's record last. Until
 * that record exists, hosts are shared as before.
 */
export const markerNamespace = "kube-system";

/**
 * A pseudo-hostname in the record of a host's owner. It says that the host was taken under a wildcard of `sharer`, with
 * its permission. The sharing annotation cannot prove that, because a later wildcard can have one too.
 */
const sharedHostEntry = (host: string, sharer: string) => `${host} (shared by ${sharer})`;

interface Ownership {
  readonly owner: string;
  readonly isMultiLabel: boolean;
  /**
   * The Gateway listeners through which the owner serves the host. Other namespaces may also use the host on these
   * listeners, subject to the listeners' allowedRoutes.
   */
  readonly listeners: ReadonlySet<string>;
  /** The namespaces listed in the owner's sharing annotation. Undefined if the owner has no such annotation. */
  readonly sharedWith: ReadonlySet<string> | undefined;
  /**
   * The namespaces that may keep using the host without the owner's permission, for example because they used it before
   * an upgrade. A namespace with the role "kept" may use the host in any rule. With the role "fallback", only its
   * wildcard rules, host-less rules and default backend apply to the host.
   */
  readonly inheritedRoles: Map<string, HostRole>;
  /**
   * The namespace that is recorded as the owner, if it no longer uses the host. While it is absent, a guest that still
   * uses the host acts as `owner`.
   */
  readonly absentOwner: string | undefined;
}

/** The recorded roles for one host, by namespace. */
type RecordedRoles = ReadonlyMap<string, HostRole>;
const noRoles: RecordedRoles = new Map();

export class HostOwners {
  readonly #byHost = new Map<string, Ownership>();
  readonly #unusedHosts = new Set<string>();
  /** For each host with a `sharedHostEntry`, the namespace that shared it. */
  readonly #sharers = new Map<string, string>();
  readonly #claims: ReadonlyMap<string, readonly HostClaim[]>;

  /** Computes ownership from the claims and the namespaces' records. The order of the input does not matter. */
  constructor(claims: readonly HostClaim[], namespaces: readonly Observed<Namespace>[]) {
    const rank = ({ kind }: HostClaim) => claimKinds.indexOf(kind);
    const sortedClaims = claims.toSorted((a, b) => rank(a) - rank(b) || compareText(a.ageSortKey, b.ageSortKey));
    const owningClaims = sortedClaims.filter(({ host, kind }) => host !== "" && kind !== "certificate");
    this.#claims = Map.groupBy(owningClaims, ({ host }) => host);
    const { byHost, hasMarker } = readRecords(namespaces);
    const terminatingNamespaces = new Set(
      namespaces.flatMap(({ metadata }) => (metadata.deletionTimestamp ? metadata.name : [])),
    );
    for (const host of new Set([...this.#claims.keys(), ...byHost.keys()]))
      this.#applyRecords(host, byHost.get(host) ?? noRoles, terminatingNamespaces);
    for (const host of this.#byHost.keys()) {
      const sharer = this.#wildcardOwner(host);
      if (sharer !== undefined && byHost.has(sharedHostEntry(host, sharer))) this.#sharers.set(host, sharer);
    }
    for (const { namespace, host, listener } of owningClaims) {
      if (this.#byHost.has(host) || (hasMarker && !this.allows(namespace, host, listener))) continue;
      const sharer = this.#wildcardOwner(host);
      if (sharer !== undefined && sharer !== namespace && this.isSharedWith(namespace, host))
        this.#sharers.set(host, sharer);
      this.#setOwner(host, namespace);
    }
    if (!hasMarker) this.#preserveLegacySharing(sortedClaims);
  }

  /** The hosts that have an owner. */
  hosts(): string[] {
    return [...this.#byHost.keys()].filter((host) => host !== defaultBackendPseudoHost && !isPathClaim(host));
  }

  /** The hosts that have a record but no claim. The leader releases them after `hostReleaseDelayMinutes`. */
  unusedHosts(): ReadonlySet<string> {
    return this.#unusedHosts;
  }

  /** Finds a host that a certificate for `wildcard` would cover, but that `namespace` must not serve. */
  findOtherNamespaceHostUnder(namespace: string, wildcard: string): string | undefined {
    if (!wildcard.startsWith("*.")) return undefined;
    return this.hostsUnder(wildcard).find((host) => !this.allowsFallbackRoutes(namespace, host));
  }

  /** Like `findOtherNamespaceHostUnder`, but a host that `namespace` has shared from its wildcard does not count. */
  coversUnsharedHost(namespace: string, wildcard: string): boolean {
    return this.hostsUnder(wildcard).some(
      (host) => !this.allowsFallbackRoutes(namespace, host) && this.#sharers.get(host) !== namespace,
    );
  }

  hostsUnder(wildcard: string): string[] {
    return this.hosts().filter((host) => host !== wildcard && wildcardsCovering(host)[0] === wildcard);
  }

  /**
   * Finds a path on `port` that another namespace has reserved with a host-less rule, and that `namespace` may not
   * serve. Returns the path's pseudo-hostname (see hostless_paths.ts). Callers then reject the host-less regex rules of
   * `namespace`, because a regex could match the reserved path.
   */
  findOtherNamespacePath(namespace: string, port = 80, listener?: string): string | undefined {
    return [...this.#byHost.keys()].find(
      (name) => isPathClaimOnPort(name, port) && !this.allowsFallbackRoutes(namespace, name, listener),
    );
  }

  /** Returns the namespace that owns `host`, or else the namespace that owns a wildcard covering it. */
  ownerOf(host: string): string | undefined {
    return this.#ownership(host)?.owner;
  }

  /** Whether objects in `namespace` may use `host` in their rules. */
  allows(namespace: string, host: string, listener?: string): boolean {
    const ownership = this.#ownership(host);
    if (ownership === undefined || ownership.owner === namespace || this.isSharedWith(namespace, host)) return true;
    return (
      ownership.inheritedRoles.get(namespace) === "kept" ||
      (listener !== undefined && ownership.listeners.has(listener))
    );
  }

  /** Whether the sharing annotation of the host's owner allows `namespace`. */
  isSharedWith(namespace: string, host: string): boolean {
    const sharedWith = this.#ownership(host)?.sharedWith;
    return sharedWith !== undefined && (sharedWith.has(namespace) || sharedWith.has("*"));
  }

  /**
   * Whether the fallback routes of `namespace` may serve `host`. Fallback routes are wildcard rules, host-less rules
   * and the default backend.
   */
  allowsFallbackRoutes(namespace: string, host: string, listener?: string): boolean {
    return (
      this.allows(namespace, host, listener) || this.#ownership(host)?.inheritedRoles.get(namespace) === "fallback"
    );
  }

  /** Whether the owner of `host` serves it through a listener of the Gateway. */
  isServedThrough(host: string, gatewayUid: string): boolean {
    return [...(this.#ownership(host)?.listeners ?? [])].some((id) => id.startsWith(`${gatewayUid}/`));
  }

  /** True if a host-wide annotation from `settingNamespace` applies to the routes of `routeNamespace` on `host`. */
  hostSettingsApply(settingNamespace: string, routeNamespace: string, host: string): boolean {
    return settingNamespace === routeNamespace || this.ownerOf(host) === settingNamespace;
  }

  #reservingClaim(host: string): string {
    return this.#byHost.has(host) ? host : (this.#owningWildcard(host) ?? defaultBackendPseudoHost);
  }

  /** The rules that are rejected if `allows` is false for a host or a pseudo-host. */
  refusedRule(host: string): RefusedRule {
    const isPseudoHost = isPathClaim(host) || host === defaultBackendPseudoHost;
    return { host: isPseudoHost ? "" : host, isBeingReleased: this.#unusedHosts.has(this.#reservingClaim(host)) };
  }

  /** A user-facing message that explains why `allows` is false, and what to do. */
  rejectionMessage(namespace: string, host: string): string {
    const describe = (name: string) => (isPathClaim(name) ? describePathClaim(name) : name);
    const reservingClaim = this.#reservingClaim(host);
    const reasonClause =
      reservingClaim === host
        ? ""
        : `, which has ${reservingClaim === defaultBackendPseudoHost ? "the default backend" : describe(reservingClaim)}`;
    const ownershipText = `${describe(host)} belongs to namespace "${this.ownerOf(host)}"${reasonClause}`;
    if (this.#unusedHosts.has(reservingClaim)) return `${ownershipText}. ${hostReleaseNotice}`;
    return (
      `${ownershipText}. Use ${isPathClaim(host) ? "a" : "another"} host, or ask that namespace to ` +
      `add "${namespace}" to the annotation ${shareHostsAnnotation} of its Ingress, Gateway or route`
    );
  }

  /** The records for the leader to write: each namespace's role for each host. */
  records(releasedHosts: ReadonlySet<string> = new Set()): Map<string, Map<string, HostRole>> {
    const records = new Map<string, Map<string, HostRole>>();
    for (const [host, { owner, absentOwner, inheritedRoles }] of this.#byHost) {
      if (releasedHosts.has(host)) continue;
      const setRole = (namespace: string, role: HostRole, name = host) =>
        records.set(namespace, (records.get(namespace) ?? new Map<string, HostRole>()).set(name, role));
      for (const [namespace, role] of inheritedRoles) setRole(namespace, role);
      for (const { namespace, listener } of this.#claims.get(host) ?? [])
        if (inheritedRoles.get(namespace) !== "kept" && this.allows(namespace, host, listener))
          setRole(namespace, "guest");
      setRole(absentOwner ?? owner, "owner");
      const sharer = this.#sharers.get(host);
      if (sharer !== undefined) setRole(absentOwner ?? owner, "guest", sharedHostEntry(host, sharer));
    }
    return records;
  }

  #applyRecords(host: string, recorded: RecordedRoles, terminatingNamespaces: ReadonlySet<string>): void {
    const claims = this.#claims.get(host) ?? [];
    const findClaimWithRole = (...roles: (HostRole | undefined)[]) =>
      claims.find(({ namespace }) => roles.includes(recorded.get(namespace)));
    const ownerClaim = claims.find(({ kind }) => kind === "console") ?? findClaimWithRole("owner");
    const absentOwner = ownerClaim ? undefined : [...recorded].find(([, role]) => role === "owner")?.[0];
    const activeNamespace = (ownerClaim ?? findClaimWithRole("kept", "guest"))?.namespace;
    const namespace = activeNamespace ?? absentOwner;
    if (namespace === undefined || (activeNamespace === undefined && terminatingNamespaces.has(namespace))) return;
    if (activeNamespace === undefined) this.#unusedHosts.add(host);
    const { inheritedRoles, sharedWith } = this.#setOwner(host, namespace, absentOwner);
    if (sharedWith !== undefined) return;
    for (const [other, role] of recorded) {
      if (role === "kept" || role === "fallback") inheritedRoles.set(other, role);
      // The owner has no objects left, so its sharing annotation is gone too. Keep serving its guests anyway.
      else if (role === "guest" && ownerClaim === undefined) inheritedRoles.set(other, "kept");
    }
  }

  #setOwner(host: string, owner: string, absentOwner?: string): Ownership {
    const ownerClaims = (this.#claims.get(host) ?? []).filter(({ namespace }) => namespace === owner);
    const hasSharingAnnotation = ownerClaims.some(({ sharedWith }) => sharedWith !== undefined);
    const ownership: Ownership = {
      owner,
      isMultiLabel: ownerClaims.some(({ isMultiLabel }) => isMultiLabel),
      listeners: new Set(ownerClaims.flatMap(({ listener }) => listener ?? [])),
      sharedWith: hasSharingAnnotation ? new Set(ownerClaims.flatMap(({ sharedWith }) => sharedWith ?? [])) : undefined,
      inheritedRoles: new Map(),
      absentOwner: hasSharingAnnotation ? undefined : absentOwner,
    };
    this.#byHost.set(host, ownership);
    return ownership;
  }

  /**
   * Lets every namespace keep the hosts that it used before the upgrade to a release with host ownership. Used only
   * until the first records are written.
   */
  #preserveLegacySharing(claims: readonly HostClaim[]): void {
    const grant = (host: string | undefined, namespace: string, role: HostRole) => {
      const ownership = host === undefined || host === defaultBackendPseudoHost ? undefined : this.#byHost.get(host);
      if (ownership === undefined || ownership.sharedWith !== undefined || ownership.owner === namespace) return;
      if (ownership.inheritedRoles.get(namespace) !== "kept") ownership.inheritedRoles.set(namespace, role);
    };
    const wildcardClaims = new Map<string, HostClaim>();
    for (const claim of claims) {
      const { namespace, host, isMultiLabel } = claim;
      grant(host, namespace, "kept");
      grant(this.#owningWildcard(host), namespace, "kept");
      if (host === "" || host.startsWith("*.")) wildcardClaims.set(`${namespace} ${host} ${isMultiLabel}`, claim);
    }
    for (const { namespace, host: pattern, isMultiLabel = false } of wildcardClaims.values())
      for (const host of this.#byHost.keys())
        if (
          pattern === "" ||
          wildcardsCovering(host)
            .slice(0, isMultiLabel ? undefined : 1)
            .includes(pattern)
        )
          grant(host, namespace, "fallback");
  }

  #wildcardOwner(host: string): string | undefined {
    const wildcard = this.#owningWildcard(host);
    return wildcard && this.#byHost.get(wildcard)?.owner;
  }

  #ownership(host: string): Ownership | undefined {
    // A host-less rule for "/" would take all requests away from the default backend, so the owner of the default
    // backend also owns that path.
    const broaderClaim = () => (host === rootPathClaim ? defaultBackendPseudoHost : this.#owningWildcard(host));
    return this.#byHost.get(host) ?? this.#byHost.get(broaderClaim() ?? "");
  }

  /**
   * Returns the closest owned wildcard that reserves `host`. A wildcard for a top-level domain, such as "*.com",
   * reserves nothing.
   */
  #owningWildcard(host: string): string | undefined {
    return wildcardsCovering(host).find((wildcard, at) => {
      const ownership = wildcard === host || !wildcard.includes(".", 2) ? undefined : this.#byHost.get(wildcard);
      return ownership !== undefined && (at === 0 || ownership.isMultiLabel);
    });
  }
}

/** Lists the wildcards that cover a host, closest first. For "a.example.com", these are "*.example.com" and "*.com". */
function wildcardsCovering(host: string): string[] {
  return [...host.matchAll(/\./g)].map(({ index }) => `*${host.slice(index)}`);
}

const compareText = (a: string, b: string) => (a === b ? 0 : a < b ? -1 : 1);

function readRecords(namespaces: readonly Observed<Namespace>[]) {
  const byHost = new Map<string, Map<string, HostRole>>();
  let hasMarker = false;
  for (const namespace of namespaces.toSorted((a, b) => compareText(a.metadata.name, b.metadata.name))) {
    const { name } = namespace.metadata;
    const roles = recordedHostRoles(namespace);
    hasMarker ||= name === markerNamespace && roles !== undefined;
    for (const [host, role] of roles ?? [])
      byHost.set(host, (byHost.get(host) ?? new Map<string, HostRole>()).set(name, role));
  }
  return { byHost, hasMarker };
}

/** The namespace in a route's key, "KIND/NAMESPACE/NAME/RULE". Undefined for Wherry's own ACME responses. */
export function namespaceOfRoute({ key }: { readonly key: string }): string | undefined {
  return key.startsWith("acme/") ? undefined : key.split("/", 2)[1];
}
