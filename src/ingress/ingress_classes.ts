import type { Observed } from "../kinds/kind.ts";
import type { Ingress } from "../kinds/networking/ingress.ts";
import type { IngressClass } from "../kinds/networking/ingress_class.ts";

/** The controller name of the IngressClasses that Wherry serves. */
export const ingressController = "wherry.io/ingress";
export const wherryClassName = "wherry";
const defaultClassAnnotation = "ingressclass.kubernetes.io/is-default-class";
/** The deprecated annotation for the class name. */
const classAnnotation = "kubernetes.io/ingress.class";
/**
 * The classes of controllers that users commonly migrate from. Wherry serves an Ingress with one of these classes,
 * unless an IngressClass of that name exists.
 */
const adoptedClassNames: ReadonlySet<string> = new Set(["nginx", "traefik"]);

/** Builds Wherry's IngressClass. It is marked as the default, unless another class is already the default. */
export function builtInIngressClass(others: readonly Observed<IngressClass>[]): IngressClass {
  const annotations = others.some(isDefault) ? {} : { [defaultClassAnnotation]: "true" };
  return { metadata: { name: wherryClassName, annotations }, spec: { controller: ingressController } };
}

export const isDefault = ({ metadata }: Observed<IngressClass>) =>
  metadata.annotations?.[defaultClassAnnotation] === "true";

/** Returns the Ingress's class name, or undefined if it has none. */
export function classNameOf({ metadata, spec }: Observed<Ingress>): string | undefined {
  return spec.ingressClassName ?? metadata.annotations?.[classAnnotation];
}

/**
 * Why Wherry serves an Ingress. "own" means that the Ingress has Wherry's class, or no class. "adopted" means that its
 * class names a controller that is not installed. Undefined means that Wherry does not serve the Ingress.
 */
export type ServingReason = "own" | "adopted" | undefined;

/**
 * Returns a function that decides whether Wherry serves an Ingress. Ingresses that belong to another installed
 * controller are not served.
 */
export function createServingCheck(
  classes: Iterable<Observed<IngressClass>>,
): (ingress: Observed<Ingress>) => ServingReason {
  const controllers = new Map<string, string | undefined>();
  let hasOtherDefault = false;
  for (const ingressClass of classes) {
    controllers.set(ingressClass.metadata.name, ingressClass.spec.controller);
    if (isDefault(ingressClass) && ingressClass.spec.controller !== ingressController) hasOtherDefault = true;
  }
  return (ingress) => {
    const name = classNameOf(ingress);
    if (name === undefined) return hasOtherDefault ? undefined : "own";
    if (controllers.has(name)) return controllers.get(name) === ingressController ? "own" : undefined;
    if (name === wherryClassName) return "own";
    return adoptedClassNames.has(name) ? "adopted" : undefined;
  };
}

/** True if the Ingress was written for ingress-nginx. Its author then expects ingress-nginx's defaults. */
export function isWrittenForNginx(ingress: Observed<Ingress>): boolean {
  const annotations = Object.keys(ingress.metadata.annotations ?? {});
  return classNameOf(ingress) === "nginx" || annotations.some((name) => name.startsWith(nginxPrefix));
}

export const nginxPrefix = "nginx.ingress.kubernetes.io/";
export const traefikPrefix = "traefik.ingress.kubernetes.io/";

/** True if the Ingress was written for Traefik. Its author then expects Traefik's defaults. */
export function isWrittenForTraefik(ingress: Observed<Ingress>): boolean {
  const className = classNameOf(ingress);
  const annotations = Object.keys(ingress.metadata.annotations ?? {});
  return (
    className === "traefik" || (className !== "nginx" && annotations.some((name) => name.startsWith(traefikPrefix)))
  );
}

/** Whether the Ingress was written for F5's NGINX Ingress Controller, whose class is also called "nginx". */
export function isWrittenForF5({ metadata }: Observed<Ingress>): boolean {
  return Object.keys(metadata.annotations ?? {}).some((name) =>
    /^(nginx\.(org|com)|appprotect(dos)?\.f5\.com)\//.test(name),
  );
}

/**
 * Explains why no controller serves the Ingress, if its class does not exist. An Ingress that has an address is served,
 * because some controllers need no IngressClass.
 */
export function unknownClassProblem(
  ingress: Observed<Ingress>,
  classes: readonly Observed<IngressClass>[],
): string | undefined {
  const name = classNameOf(ingress);
  if (name === undefined || name === wherryClassName || adoptedClassNames.has(name)) return undefined;
  if (classes.some(({ metadata }) => metadata.name === name) || ingress.status?.loadBalancer?.ingress?.length)
    return undefined;
  return `there is no IngressClass "${name}". Set ingressClassName to "${wherryClassName}", or install that controller`;
}
