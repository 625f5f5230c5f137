import type { Observed } from "../kinds/kind.ts";
import type { Ingress } from "../kinds/networking/ingress.ts";
import type { IngressClass } from "../kinds/networking/ingress_class.ts";

/** The controller name of the IngressClasses that Wherry serves. */
export const ingressController = "wherry.io/ingress";
export const ownClassName = "wherry";
const defaultClassAnnotation = "ingressclass.kubernetes.io/is-default-class";
/** The older place of the class's name. */
const classAnnotation = "kubernetes.io/ingress.class";
/** What people move from: an Ingress that names one of these is served as long as nobody else has a class of that name. */
const adoptedClassNames: ReadonlySet<string> = new Set(["nginx", "traefik"]);

/** It is the default class, unless there is one already, whose people count on it. */
export function ownIngressClass(others: readonly Observed<IngressClass>[]): IngressClass {
  const annotations = others.some(isDefault) ? {} : { [defaultClassAnnotation]: "true" };
  return { metadata: { name: ownClassName, annotations }, spec: { controller: ingressController } };
}

const isDefault = ({ metadata }: Observed<IngressClass>) => metadata.annotations?.[defaultClassAnnotation] === "true";

/** Undefined: the Ingress names none. */
export function classNameOf({ metadata, spec }: Observed<Ingress>): string | undefined {
  return spec.ingressClassName ?? metadata.annotations?.[classAnnotation];
}

/** "own": by its class or by default. "adopted": in place of a controller that is not there. Undefined: it is another's. */
export type Serving = "own" | "adopted" | undefined;

/** Which Ingresses are Wherry's to serve. Those of controllers that people install themselves are left to them. */
export function servedIngresses(classes: Iterable<Observed<IngressClass>>): (ingress: Observed<Ingress>) => Serving {
  const controllers = new Map<string, string | undefined>();
  let othersAreDefault = false;
  for (const one of classes) {
    controllers.set(one.metadata.name, one.spec.controller);
    if (isDefault(one) && one.spec.controller !== ingressController) othersAreDefault = true;
  }
  return (ingress) => {
    const name = classNameOf(ingress);
    if (name === undefined) return othersAreDefault ? undefined : "own";
    if (controllers.has(name)) return controllers.get(name) === ingressController ? "own" : undefined;
    if (name === ownClassName) return "own";
    return adoptedClassNames.has(name) ? "adopted" : undefined;
  };
}

/** Whether it was written for ingress-nginx, whose habits its author then counts on. */
export function isForNginx(ingress: Observed<Ingress>): boolean {
  const annotations = Object.keys(ingress.metadata.annotations ?? {});
  return classNameOf(ingress) === "nginx" || annotations.some((name) => name.startsWith(nginxPrefix));
}

export const nginxPrefix = "nginx.ingress.kubernetes.io/";
export const traefikPrefix = "traefik.ingress.kubernetes.io/";

/** Whether the Ingress was written for Traefik, so that its author expects Traefik's defaults. */
export function isForTraefik(ingress: Observed<Ingress>): boolean {
  const className = classNameOf(ingress);
  const annotations = Object.keys(ingress.metadata.annotations ?? {});
  return (
    className === "traefik" || (className !== "nginx" && annotations.some((name) => name.startsWith(traefikPrefix)))
  );
}

/** Whether the Ingress was written for F5's NGINX Ingress Controller, whose class is also called "nginx". */
export function isForF5({ metadata }: Observed<Ingress>): boolean {
  return Object.keys(metadata.annotations ?? {}).some((name) =>
    /^(nginx\.(org|com)|appprotect(dos)?\.f5\.com)\//.test(name),
  );
}
