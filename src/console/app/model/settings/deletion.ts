/** What deleting apps removes and what it leaves. Objects that another app uses always stay. Pure. */
import type { Scalable } from "../../../../diagnosis/app_settings/scale_warning.ts";
import { backendsOf } from "../../../../diagnosis/routing.ts";
import type { PersistentVolumeClaim } from "../../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import {
  composeProjectLabel,
  environmentLabel,
  imageVolumeKey,
  isImageVolumeOf,
} from "../../../../kinds/meta/compose_label.ts";
import type { Resource, Target } from "../actions.ts";
import type { App } from "../apps.ts";
import { attachedResourcesOf } from "../attached_resources.ts";
import { labelValueOf, valuesLabel } from "./environment.ts";
import { resourceOf } from "./workload.ts";

type Claim = Observed<PersistentVolumeClaim>;
export type Listed = { readonly metadata: App["metadata"] };

export interface Deletion {
  readonly resource: Resource;
  readonly target: Target;
}

export interface DeletionInput {
  readonly apps: readonly App[];
  /** Set if the whole project is deleted. Everything with its label then belongs to the apps. */
  readonly project?: string | undefined;
  /** The remaining fields list the apps' namespace. */
  readonly allApps: readonly App[];
  readonly statefulSets: readonly Scalable[];
  readonly claims: readonly Claim[];
  readonly secrets: readonly Listed[];
  readonly configMaps: readonly Listed[];
  readonly policies: readonly Listed[];
}

export interface DeletionPlan {
  /** Routes come first, so that no app is ever reachable without its NetworkPolicy. */
  readonly objects: readonly Deletion[];
  readonly services: readonly string[];
  readonly domains: readonly string[];
  /** Claims whose data goes to the trash if the user chooses to delete them. */
  readonly volumes: readonly Deletion[];
  /** Such as "Service db". Other apps use them, or their data would not go to the trash. */
  readonly kept: readonly string[];
}

/** Other provisioners delete the data permanently. A pending claim has none. */
function goesToTrash({ metadata: { labels, annotations }, status }: Claim): boolean {
  const provisioner = annotations?.["volume.kubernetes.io/storage-provisioner"] ?? "";
  const isOurs = ["rancher.io/local-path", "replicated.wherry.io"].includes(provisioner);
  return isOurs || labels?.[imageVolumeKey] !== undefined || status?.phase === "Pending";
}

const unique = <T extends Listed>(all: readonly T[]) => [
  ...new Map(all.map((one) => [one.metadata.uid, one])).values(),
];
const nameOf = ({ metadata }: Listed) => metadata.name ?? "";
const deletions = (group: string, plural: string, all: readonly Listed[]): Deletion[] =>
  all.map((one) => ({
    resource: { group, plural },
    target: { name: nameOf(one), namespace: one.metadata.namespace, uid: one.metadata.uid },
  }));

export function planDeletion(input: DeletionInput): DeletionPlan {
  const { apps, project } = input;
  const others = input.allApps.filter((app) => !apps.some(({ uid }) => uid === app.uid));
  const projectOf = ({ metadata }: Listed) => metadata.labels?.[composeProjectLabel];
  const isOfProject = (object: Listed) => project !== undefined && projectOf(object) === project;
  const uses = (app: App, plural: string, object: Listed) =>
    attachedResourcesOf(app).some((one) => one.plural === plural && one.name === nameOf(object));

  const allServices = unique(apps.flatMap((app) => app.services));
  const services = allServices.filter((one) => !others.some((app) => app.services.map(nameOf).includes(nameOf(one))));
  const allIngresses = unique(apps.flatMap((app) => app.ingresses));
  const ingresses = allIngresses.filter((one) =>
    backendsOf(one).every(({ name }) => services.map(nameOf).includes(name)),
  );

  const hasClaim = (app: App, claim: Claim) =>
    uses(app, "persistentvolumeclaims", claim) ||
    isImageVolumeOf(claim.metadata, app.metadata) ||
    // A StatefulSet keeps the claims of replicas that no longer run.
    (input.statefulSets.find(({ metadata }) => metadata?.uid === app.uid)?.spec?.volumeClaimTemplates ?? []).some(
      ({ metadata }) => nameOf(claim).replace(/-\d+$/, "") === `${metadata?.name}-${app.name}`,
    );
  const allClaims = input.claims.filter((claim) => isOfProject(claim) || apps.some((app) => hasClaim(app, claim)));
  // A project's external volume lacks its label, and an app may borrow a project's volume.
  const isExternal = (claim: Claim) => apps.some((app) => projectOf(app) !== projectOf(claim));
  const claims = allClaims.filter(
    (claim) => goesToTrash(claim) && !isExternal(claim) && !others.some((app) => hasClaim(app, claim)),
  );

  const holdsValues = (object: Listed, app: App) =>
    object.metadata.labels?.[valuesLabel] === labelValueOf(app.name) ||
    (object.metadata.labels?.[environmentLabel] === app.name && projectOf(object) === projectOf(app));
  const settings = (plural: string, all: readonly Listed[]) =>
    deletions(
      "v1",
      plural,
      all.filter(
        (one) =>
          (isOfProject(one) || apps.some((app) => holdsValues(one, app))) &&
          !others.some((app) => uses(app, plural, one) || holdsValues(one, app)),
      ),
    );
  const policies = input.policies.filter(
    (one) =>
      isOfProject(one) ||
      apps.some(
        (app) =>
          projectOf(app) !== undefined && projectOf(one) === projectOf(app) && nameOf(one) === `${app.name}-networks`,
      ),
  );
  const kept = <T extends Listed>(kind: string, all: readonly T[], deleted: readonly T[]) =>
    all.filter((one) => !deleted.includes(one)).map((one) => `${kind} ${nameOf(one)}`);
  return {
    objects: [
      ...deletions("networking.k8s.io/v1", "ingresses", ingresses),
      ...deletions("v1", "services", services),
      ...apps.map((app) => ({ resource: resourceOf(app.word), target: app })),
      ...settings("secrets", input.secrets),
      ...settings("configmaps", input.configMaps),
      ...deletions("networking.k8s.io/v1", "networkpolicies", policies),
    ],
    services: services.map(nameOf),
    domains: [...new Set(ingresses.flatMap(({ spec }) => spec.rules?.flatMap(({ host }) => host || []) ?? []))],
    volumes: deletions("v1", "persistentvolumeclaims", claims),
    kept: [
      ...kept("Service", allServices, services),
      ...kept("Ingress", allIngresses, ingresses),
      ...kept("volume", allClaims, claims),
    ],
  };
}
