/** Defines which labels a kubelet may set on its own Node object. */

export const controlPlaneLabel = "node-role.kubernetes.io/control-plane";

const kubeletLabels: readonly string[] = [
  "kubernetes.io/hostname",
  "kubernetes.io/arch",
  "kubernetes.io/os",
  "beta.kubernetes.io/arch",
  "beta.kubernetes.io/os",
  "beta.kubernetes.io/instance-type",
  "node.kubernetes.io/instance-type",
  "failure-domain.beta.kubernetes.io/region",
  "failure-domain.beta.kubernetes.io/zone",
  "topology.kubernetes.io/region",
  "topology.kubernetes.io/zone",
];

/**
 * Whether a kubelet is forbidden to set this label. Only administrators and Wherry servers may set restricted labels.
 */
export function isRestrictedLabel(label: string): boolean {
  const domain = label.includes("/") ? label.slice(0, label.indexOf("/")) : "";
  const isUnderDomain = (...domains: string[]) =>
    domains.some((parent) => domain === parent || domain.endsWith(`.${parent}`));
  if (isUnderDomain("node-restriction.kubernetes.io")) return true;
  if (!isUnderDomain("kubernetes.io", "k8s.io")) return false;
  return !kubeletLabels.includes(label) && !isUnderDomain("kubelet.kubernetes.io", "node.kubernetes.io");
}
