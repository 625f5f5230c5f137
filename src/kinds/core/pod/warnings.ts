import { dnsLabelProblems } from "../../machinery/names.ts";
import { canonicalQuantity, parseQuantity } from "../../machinery/quantity.ts";
import type { ObjectMeta } from "../../meta/meta.ts";
import { nodeLabelWarnings, nodeSelectorTermWarnings } from "../node_label_warnings.ts";
import { claimWarnings } from "../persistent_volume_claim.ts";
import { appArmorAnnotationPrefix, profileOfAnnotation } from "./app_armor.ts";
import type { Container } from "./container.ts";
import type { PodSpec } from "./spec.ts";
import type { Volume } from "./volume.ts";

interface NamedObject {
  readonly metadata?: { readonly name?: string | undefined } | undefined;
}

/** A pod or a pod template. */
interface PodOrTemplate {
  readonly metadata?: ObjectMeta | undefined;
  readonly spec?: PodSpec | undefined;
}

/**
 * Returns warnings for values that are valid but probably mistakes. Warns only on create, because most pod fields are
 * immutable.
 */
export function podWarnings(pod: PodOrTemplate, old?: unknown): string[] {
  if (old !== undefined) return [];
  return [...hostNameWarnings(pod, old, "the Pod's hostname"), ...podTemplateWarnings(pod, "")];
}

/**
 * Warns on create if the object's name is not a DNS label. `usedIn` completes the warning's phrase "this is used in
 * ...".
 */
export function hostNameWarnings(
  { metadata }: NamedObject,
  old: unknown,
  usedIn = "Pod names and hostnames",
): string[] {
  const name = metadata?.name;
  const problems = old === undefined && name !== undefined ? dnsLabelProblems(name) : [];
  return problems.length === 0
    ? []
    : [
        `metadata.name: this is used in ${usedIn}, which can result in surprising behavior; a DNS label is recommended: [${problems.join(" ")}]`,
      ];
}

const deprecatedAnnotationMessages: Readonly<Record<string, string>> = {
  "scheduler.alpha.kubernetes.io/critical-pod": 'non-functional in v1.16+; use the "priorityClassName" field instead',
  "security.alpha.kubernetes.io/sysctls": 'non-functional in v1.11+; use the "sysctls" field instead',
  "security.alpha.kubernetes.io/unsafe-sysctls": 'non-functional in v1.11+; use the "sysctls" field instead',
};
const seccompText = 'non-functional in v1.27+; use the "seccompProfile" field instead';
const podSeccompAnnotation = "seccomp.security.alpha.kubernetes.io/pod";
const containerSeccompPrefix = "container.seccomp.security.alpha.kubernetes.io/";

const deprecatedVolumeMessages: readonly (readonly [keyof Volume, string])[] = [
  ["photonPersistentDisk", "deprecated in v1.11, non-functional in v1.16+"],
  ["gitRepo", "deprecated in v1.11, and disabled by default in v1.33+"],
  ["scaleIO", "deprecated in v1.16, non-functional in v1.22+"],
  ["flocker", "deprecated in v1.22, non-functional in v1.25+"],
  ["storageos", "deprecated in v1.22, non-functional in v1.25+"],
  ["quobyte", "deprecated in v1.22, non-functional in v1.25+"],
  ["glusterfs", "deprecated in v1.25, non-functional in v1.26+"],
  ["cephfs", "deprecated in v1.28, non-functional in v1.31+"],
  ["rbd", "deprecated in v1.28, non-functional in v1.31+"],
];

/**
 * Returns warnings for a pod or pod template. `path` is the field path prefix for the messages, such as
 * "spec.template.".
 */
export function podTemplateWarnings({ metadata, spec }: PodOrTemplate, path: string): string[] {
  if (spec === undefined) return [];
  const annotations = metadata?.annotations ?? {};
  const at = `${path}spec`;
  const annotationWarnings = (key: string, text: string) =>
    Object.hasOwn(annotations, key) ? [`${path}metadata.annotations[${key}]: ${text}`] : [];
  const warnings = [
    ...placementWarnings(spec, at),
    ...Object.entries(deprecatedAnnotationMessages).flatMap(([key, text]) => annotationWarnings(key, text)),
    ...(spec.volumes ?? []).flatMap((volume, index) => volumeWarnings(volume, `${at}.volumes[${index}]`)),
    ...duplicateWarnings(spec.hostAliases ?? [], ({ ip }) => ip, `${at}.hostAliases`, "ip"),
    ...duplicateWarnings(spec.imagePullSecrets ?? [], ({ name = "" }) => name, `${at}.imagePullSecrets`, "name"),
  ];
  for (const [index, { name }] of (spec.imagePullSecrets ?? []).entries())
    if (!name) warnings.push(`${at}.imagePullSecrets[${index}].name: invalid empty name ""`);
  warnings.push(...fractionalByteWarnings(spec.overhead, `${at}.overhead`));
  if (spec.securityContext?.seccompProfile === undefined)
    warnings.push(...annotationWarnings(podSeccompAnnotation, seccompText));
  for (const field of ["initContainers", "containers"] as const)
    for (const [index, container] of (spec[field] ?? []).entries()) {
      const { name, securityContext } = container;
      if (securityContext?.seccompProfile === undefined)
        warnings.push(...annotationWarnings(`${containerSeccompPrefix}${name}`, seccompText));
      // Warn about the deprecated AppArmor annotation, unless the user has also set the appArmorProfile field. If the
      // field matches the annotation, it may have been copied from the annotation automatically, so warn in that case
      // too.
      const annotatedProfile = profileOfAnnotation(annotations[appArmorAnnotationPrefix + name] ?? "");
      if (
        securityContext?.appArmorProfile === undefined ||
        securityContext.appArmorProfile.type === annotatedProfile?.type
      )
        warnings.push(
          ...annotationWarnings(
            `${appArmorAnnotationPrefix}${name}`,
            'deprecated since v1.30; use the "appArmorProfile" field instead',
          ),
        );
      warnings.push(...containerWarnings(container, `${at}.${field}[${index}]`));
    }
  if ((spec.terminationGracePeriodSeconds ?? 0) < 0)
    warnings.push(
      `${at}.terminationGracePeriodSeconds: must be >= 0; negative values are invalid and will be treated as 1`,
    );
  return [...warnings, ...podAffinityWarnings(spec, at)];
}

const nullSelectorMessage = "a null labelSelector results in matching no pod";

/** Warns about deprecated node labels, and about topology spread constraints without a selector. */
function placementWarnings({ nodeSelector, affinity, topologySpreadConstraints = [] }: PodSpec, at: string): string[] {
  const { requiredDuringSchedulingIgnoredDuringExecution: required, ...otherTerms } = affinity?.nodeAffinity ?? {};
  const nodeAffinityPath = `${at}.affinity.nodeAffinity`;
  return [
    ...Object.keys(nodeSelector ?? {}).flatMap((key) => nodeLabelWarnings(key, `${at}.nodeSelector[${key}]`)),
    ...(required?.nodeSelectorTerms ?? []).flatMap((term, index) =>
      nodeSelectorTermWarnings(
        term,
        `${nodeAffinityPath}.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[${index}]`,
      ),
    ),
    ...(otherTerms.preferredDuringSchedulingIgnoredDuringExecution ?? []).flatMap(({ preference }, index) =>
      nodeSelectorTermWarnings(
        preference,
        `${nodeAffinityPath}.preferredDuringSchedulingIgnoredDuringExecution[${index}].preference`,
      ),
    ),
    ...topologySpreadConstraints.flatMap(({ topologyKey, labelSelector }, index) => {
      const constraintPath = `${at}.topologySpreadConstraints[${index}]`;
      return [
        ...nodeLabelWarnings(topologyKey, `${constraintPath}.topologyKey`, /* includeKey */ true),
        ...(labelSelector === undefined ? [`${constraintPath}.labelSelector: ${nullSelectorMessage}`] : []),
      ];
    }),
  ];
}

function podAffinityWarnings({ affinity }: PodSpec, at: string): string[] {
  return (["podAffinity", "podAntiAffinity"] as const).flatMap((kind) => {
    const {
      requiredDuringSchedulingIgnoredDuringExecution: required = [],
      preferredDuringSchedulingIgnoredDuringExecution: preferred = [],
    } = affinity?.[kind] ?? {};
    const path = `${at}.affinity.${kind}`;
    return [
      ...required.flatMap(({ labelSelector }, index) =>
        labelSelector === undefined
          ? [`${path}.requiredDuringSchedulingIgnoredDuringExecution[${index}].labelSelector: ${nullSelectorMessage}`]
          : [],
      ),
      ...preferred.flatMap(({ podAffinityTerm }, index) =>
        podAffinityTerm.labelSelector === undefined
          ? [
              `${path}.preferredDuringSchedulingIgnoredDuringExecution[${index}].podAffinityTerm.labelSelector: ${nullSelectorMessage}`,
            ]
          : [],
      ),
    ];
  });
}

function volumeWarnings(volume: Volume, path: string): string[] {
  const claim = volume.ephemeral?.volumeClaimTemplate;
  return [
    ...deprecatedVolumeMessages.flatMap(([field, text]) =>
      volume[field] === undefined ? [] : [`${path}.${field}: ${text}`],
    ),
    ...(claim === undefined ? [] : claimWarnings(claim.spec, `${path}.ephemeral.volumeClaimTemplate.spec`)),
  ];
}

function duplicateWarnings<T>(items: readonly T[], keyOf: (item: T) => string, path: string, field: string): string[] {
  const keys = new Set<string>();
  return items.flatMap((item, index) => {
    const key = keyOf(item);
    if (keys.has(key)) return [`${path}[${index}].${field}: duplicate ${field} ${JSON.stringify(key)}`];
    keys.add(key);
    return [];
  });
}

/** Warns about fractional byte values, such as "100m" (a tenth of a byte) in place of "100M". */
function fractionalByteWarnings(amounts: Readonly<Record<string, string>> | undefined, path: string): string[] {
  return ["memory", "ephemeral-storage"].flatMap((name) => {
    const amount = amounts?.[name];
    if (amount === undefined || parseQuantity(amount).nanos % 1_000_000_000n === 0n) return [];
    const quotedAmount = JSON.stringify(canonicalQuantity(amount));
    return [`${path}[${name}]: fractional byte value ${quotedAmount} is invalid, must be an integer`];
  });
}

function containerWarnings({ env = [], ports = [], resources }: Container, path: string): string[] {
  const warnings = [
    ...fractionalByteWarnings(resources?.limits, `${path}.resources.limits`),
    ...fractionalByteWarnings(resources?.requests, `${path}.resources.requests`),
  ];
  const names = new Set<string>();
  for (const [index, { name, value = "", valueFrom }] of env.entries()) {
    const reference = `$(${name})`;
    // Do not warn if a variable extends its previous definition, as in PATH=$(PATH):/opt/bin.
    const isExtension = valueFrom === undefined && value !== reference && value.includes(reference);
    if (names.has(name) && !isExtension)
      warnings.push(
        `${path}.env[${index}]: hides previous definition of ${JSON.stringify(name)}, which may be dropped when using apply`,
      );
    names.add(name);
  }
  const firstIndexByPort = new Map<string, number>();
  for (const [index, { containerPort, protocol, hostPort = 0, hostIP = "" }] of ports.entries()) {
    const key = `${containerPort}/${protocol}/${hostPort}/${hostIP}`;
    const earlierIndex = firstIndexByPort.get(key);
    if (earlierIndex === undefined) firstIndexByPort.set(key, index);
    else warnings.push(`${path}.ports[${index}]: duplicate port definition with ${path}.ports[${earlierIndex}]`);
  }
  return warnings;
}
