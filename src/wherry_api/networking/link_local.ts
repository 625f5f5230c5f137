/** Which pods may connect to link-local addresses, where clouds serve a host's credentials. See policy/DESIGN.md. */
import { composeProjectLabel } from "../deploy/compose_label.ts";

export const linkLocalCidr = "169.254.0.0/16";
/** The metadata services of AWS, Google Cloud, Akamai and Scaleway, which are link-local in IPv4. */
export const metadataIpv6Addresses = ["fd00:ec2::254", "fd20:ce::254", "fd00:a9fe:a9fe::1", "fd00:42::42"];

/** On the Namespace kube-system, once the apps of versions before 0.7.0 are listed. Until then, nodes close nothing. */
export const linkLocalDefaultAnnotation = "wherry.io/link-local-default";
/** Lists a Namespace's apps that an admin has allowed, by the value of their project label. */
export const linkLocalAllowedAnnotation = "wherry.io/link-local-allowed";
/** Lists a Namespace's apps that a version before 0.7.0 has deployed, and about which no admin has decided. */
export const linkLocalKeptAnnotation = "wherry.io/link-local-kept";

interface WithMetadata {
  readonly metadata?:
    | {
        readonly labels?: Readonly<Record<string, string>> | undefined;
        readonly annotations?: Readonly<Record<string, string>> | undefined;
      }
    | undefined;
}

const listIn = (namespace: WithMetadata | undefined, annotation: string): string[] =>
  (namespace?.metadata?.annotations?.[annotation] ?? "").split(",").filter((app) => app !== "");

export const appsThatKeepLinkLocal = (namespace: WithMetadata): string[] => listIn(namespace, linkLocalKeptAnnotation);

export const closesLinkLocalByDefault = (kubeSystem: WithMetadata | undefined): boolean =>
  kubeSystem?.metadata?.annotations?.[linkLocalDefaultAnnotation] === "closed";

/** Whether the default applies to the pod. It never does to a plain Kubernetes workload. */
export function followsLinkLocalDefault(pod: WithMetadata, namespace: WithMetadata | undefined): boolean {
  const app = pod.metadata?.labels?.[composeProjectLabel];
  const open = [...listIn(namespace, linkLocalAllowedAnnotation), ...listIn(namespace, linkLocalKeptAnnotation)];
  return app !== undefined && !open.includes(app);
}

/** The annotations of a merge patch that records an admin's decision about an app. */
export function linkLocalDecision(
  namespace: WithMetadata,
  app: string,
  isAllowed: boolean,
): Record<string, string | null> {
  const othersIn = (annotation: string) => listIn(namespace, annotation).filter((other) => other !== app);
  const allowed = [...othersIn(linkLocalAllowedAnnotation), ...(isAllowed ? [app] : [])];
  return {
    [linkLocalAllowedAnnotation]: allowed.sort().join() || null,
    [linkLocalKeptAnnotation]: othersIn(linkLocalKeptAnnotation).join() || null,
  };
}
