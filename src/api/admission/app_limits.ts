import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isRecord, listAt } from "../../lib/record.ts";
import { containersOfSpec } from "../../wherry_api/access/host_access.ts";
import { apiTokenAccess, isAllowedBy, type Limits, limitsOf } from "../../wherry_api/access/limits.ts";
import { accountsGroup, isAccessObject, limitsPolicyName } from "../../wherry_api/access/names.ts";
import { domainsOf, foreignVolumeOf, publishedPortsOf, reachOf } from "../../wherry_api/access/reach.ts";
import { recordedHostRoles } from "../../wherry_api/networking/host_record.ts";
import { type Authorizer, isAdministrator } from "../authorization.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import type { WatchedObjects } from "../registry/watch/watched_objects.ts";
import { type AdmissionPlugin, type AdmissionRequest, admissionForbidden } from "./admission.ts";
import { rememberBackups, requireSameBackups } from "./backup_limits.ts";
import { specOfNewPod } from "./new_pod.ts";

export interface AppLimitsOptions {
  readonly storage: ObjectStorage;
  readonly authorizer: Authorizer;
  readonly namespaces: WatchedObjects;
  readonly policies: WatchedObjects;
}

type Step = void | Promise<void>;

/** Keeps an app that a `deploy` user can change away from the servers and other apps. See cluster/access/DESIGN.md. */
export class AppLimits implements AdmissionPlugin {
  readonly name = "AppLimits";
  readonly #options: AppLimitsOptions;

  constructor(options: AppLimitsOptions) {
    this.#options = options;
  }

  mutate(request: AdmissionRequest): Step {
    const spec = specOfNewPod(request);
    if (spec === undefined) return;
    return this.#ifLimited(request, (limits) => {
      if (!isAllowedBy(limits, apiTokenAccess)) spec.automountServiceAccountToken = false;
      spec.securityContext = { seccompProfile: { type: "RuntimeDefault" }, ...spec.securityContext };
      if (!isAllowedBy(limits, rawSocketAccess))
        for (const container of containersOfSpec(spec)) dropRawSockets(container);
    });
  }

  validate(request: AdmissionRequest): Step {
    const { kind, object, old, name, subresource } = request;
    // Nodes and controllers write these all the time.
    if (subresource === "status" || kind.plural === "leases" || kind.plural === "events") return;
    if (kind.plural === "networkpolicies" && name === limitsPolicyName && !this.#isAdministrator(request))
      throw admissionForbidden(request, "only an administrator can change an app's limits");
    if (request.objectKind !== undefined) return;
    return this.#ifLimited(request, async (limits) => {
      const isInvited = this.#isInvited(request);
      if (isInvited && object !== undefined) await requireSameBackups(this.#options.storage, request);
      await rememberBackups(this.#options.storage, request);
      if (object === undefined) return;
      const findNew = (list: (object: unknown) => readonly string[]) =>
        list(object).filter((one) => !isAllowedBy(limits, one) && (old === undefined || !list(old).includes(one)));
      const refused = findNew((one) => [
        ...reachOf(one, limits),
        ...(isInvited ? publishedPortsOf(one) : []),
        ...(isInvited ? claimsOf(kind.plural, one).flatMap(foreignVolumeOf) : []),
      ]);
      if (refused.length > 0) throw admissionForbidden(request, refusal(limits, [...new Set(refused)]));
      if (!isInvited) return;
      // Deploys and restores do not see such an object.
      if (isAccessObject(object)) throw admissionForbidden(request, "only an administrator can set its label");
      await this.#checkDomains(request, findNew(domainsOf));
    });
  }

  /** Calls `step` if the namespace has limits, or the user is one who needs them. Other writes wait for nothing. */
  #ifLimited(request: AdmissionRequest, step: (limits: Limits) => Step): Step {
    const { namespace } = request;
    if (namespace === undefined) return;
    const { policies } = this.#options;
    const check = (): Step => {
      const policy = policies.byName(namespace).get(limitsPolicyName);
      const limits = policy && limitsOf(namespace, policy);
      if ((limits && !limits.isPending) || this.#isInvited(request)) return step(limits ?? limitsOf(namespace, policy));
    };
    const loading = policies.ensureLoaded();
    return loading ? loading.then(check) : check();
  }

  #isAdministrator({ identity }: AdmissionRequest): boolean {
    return isAdministrator(this.#options.authorizer, identity);
  }

  #isInvited(request: AdmissionRequest): boolean {
    return request.identity.groups.includes(accountsGroup) && !this.#isAdministrator(request);
  }

  /** A route for a domain that is taken would not be served, but would get the domain once that is released. */
  async #checkDomains(request: AdmissionRequest, domains: readonly string[]): Promise<void> {
    if (domains.length === 0) return;
    const { namespaces } = this.#options;
    await namespaces.ensureLoaded();
    // Safe cast: the objects are stored Namespaces.
    const rolesIn = (name: string) => recordedHostRoles(namespaces.byName().get(name) as Observed<Namespace>);
    const names = [...namespaces.byName().keys()];
    const own = names.filter((name) => name === request.namespace).map(rolesIn)[0];
    const others = names.filter((name) => name !== request.namespace).map(rolesIn);
    const taken = domains.find(
      (domain) =>
        (own?.get(domain) ?? "fallback") === "fallback" &&
        others.some((roles) => [domain, domain.replace(/^[^.]*/, "*")].some((one) => roles?.get(one) === "owner")),
    );
    if (taken !== undefined)
      throw admissionForbidden(request, `the domain ${taken} belongs to another app. Choose another domain`);
  }
}

const claimsOf = (plural: string, object: unknown) =>
  plural === "persistentvolumeclaims" ? [object] : listAt(object, "spec", "volumeClaimTemplates");

/** With raw sockets, a container could forge the address by which the node's firewall knows it. */
function dropRawSockets(container: unknown): void {
  if (!isRecord(container)) return;
  const security = isRecord(container.securityContext) ? container.securityContext : {};
  const drop = listAt(security, "capabilities", "drop");
  if (drop.includes("ALL") || drop.includes("NET_RAW")) return;
  const capabilities = { ...(isRecord(security.capabilities) && security.capabilities), drop: [...drop, "NET_RAW"] };
  container.securityContext = { ...security, capabilities };
}

const rawSocketAccess = "the capability NET_RAW";

function refusal({ apps: [app], namespace }: Limits, refused: readonly string[]): string {
  const quoted = refused.map((text) =>
    /^[\w' ./:*(),-]+$/.test(text) ? `"${text}"` : `'${text.replaceAll("'", "'\\''")}'`,
  );
  const name = app === namespace ? app : `${app} -n ${namespace}`;
  return `${app} is limited because someone was invited to deploy it, so it cannot get ${refused.join(", ")}. Remove that, or have an administrator run: wherry access allow ${name} ${quoted.join(" ")}`;
}
