/** An app's setting `--failover`, as the cluster's objects show it, and the route that converts its volumes. */
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isReplicated, replicationParameters } from "../../kinds/storage/replicated.ts";
import { composeProjectLabel } from "./compose_label.ts";

/** Marks the Deployments and claims of an app with failover. It is in no pod template, so it restarts nothing. */
export const failoverAnnotation = "wherry.io/failover";
/** The leader sets it on a claim whose volume would fail over now, because a namespace's users cannot read volumes. */
export const armedAnnotation = "wherry.io/failover-armed";

type StringMap = Readonly<Record<string, string>> | null | undefined;
interface Marked {
  readonly metadata?:
    | { readonly namespace?: string | undefined; readonly labels?: StringMap; readonly annotations?: StringMap }
    | undefined;
}

export const hasFailoverMark = ({ metadata }: Marked): boolean =>
  metadata?.annotations?.[failoverAnnotation] === "true";

/** "NAMESPACE/PROJECT", or undefined if the object is not part of a Compose project. */
export function appKeyOf({ metadata }: Marked): string | undefined {
  const project = metadata?.labels?.[composeProjectLabel];
  return project && `${metadata?.namespace}/${project}`;
}

/** The apps whose services leave a lost server: those with the setting, or with a volume that fails over. */
export function appsWithFailover(objects: {
  readonly deployments: readonly Marked[];
  readonly claims: readonly (Marked & { readonly spec: { readonly volumeName?: string | undefined } })[];
  readonly volumes: readonly Observed<PersistentVolume>[];
}): Set<string> {
  const failingOver = objects.volumes
    .filter((volume) => isReplicated(volume) && replicationParameters(volume).failoverAfterMs !== undefined)
    .map(({ metadata }) => metadata.name);
  const claims = objects.claims.filter(({ spec }) => failingOver.includes(spec.volumeName ?? ""));
  return new Set([...objects.deployments.filter(hasFailoverMark), ...claims].flatMap((one) => appKeyOf(one) ?? []));
}

/**
 * POST takes a `ConversionRequest`, and returns a `ConversionCheck`. GET with `namespace` and `id` returns a
 * `ConversionProgress`. See data/volumes/convert/DESIGN.md.
 */
export const conversionsPath = "/wherry/v1/conversions";

/** A claim with a local volume, and the replicated class that it is to get. */
export interface ClaimToConvert {
  readonly claim: string;
  readonly className: string;
}

export interface ConversionRequest {
  readonly namespace: string;
  /** It can be empty, to check only the servers. */
  readonly claims: readonly ClaimToConvert[];
  /** Whether the cluster must also be able to lose a server. */
  readonly needsFailover: boolean;
  /** Whether every node must also support `--sync-writes`. */
  readonly needsSyncWrites?: boolean | undefined;
  readonly isDryRun: boolean;
}

export interface ConversionCheck {
  /** The obstacles, each with its remedy. Nothing starts unless this is empty. */
  readonly problems: readonly string[];
  readonly notes: readonly string[];
  /** Set if a conversion has started. */
  readonly id?: string | undefined;
  /** Always true. A client of 0.6.0 requires it with `needsSyncWrites`. */
  readonly supportsSyncWrites?: boolean | undefined;
}

export interface ConversionProgress {
  readonly state: "running" | "done" | "failed";
  readonly message: string;
}
