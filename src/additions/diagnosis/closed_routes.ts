/**
 * Reports "closed" Ingresses for `wherry doctor` and `wherry why`. An Ingress is closed (it returns 503) if Wherry
 * cannot enforce its access-control annotations.
 */
import { wherryCommand } from "./command_text.ts";
import type { Cause } from "./diagnosis.ts";
import type { Finding } from "./finding.ts";
import type { ClosedRoute } from "./observation.ts";

const editCommand = ({ namespace, name }: ClosedRoute) => wherryCommand(["edit", "ingress", name], namespace);

export function closedRouteFindings(routes: readonly ClosedRoute[]): Finding[] {
  return [...Map.groupBy(routes, ({ namespace, name }) => `${namespace}/${name}`)].flatMap(
    ([qualifiedName, [first, ...more]]) =>
      first === undefined
        ? []
        : {
            id: "RouteClosed",
            about: qualifiedName,
            severity: "high",
            finding: `Ingress ${qualifiedName} is closed: ${[first, ...more].map(({ message }) => message).join("; ")}`,
            risk: "clients cannot reach the application through this Ingress",
            command: editCommand(first),
            autoFixable: false,
          },
  );
}

export function closedRouteCauses(routes: readonly ClosedRoute[]): Cause[] {
  return routes.map((route) => ({
    id: "RouteClosed",
    summary: `its Ingress ${route.name} is closed`,
    evidence: route.message,
    remedy: { text: "Change the annotations", command: editCommand(route) },
  }));
}
