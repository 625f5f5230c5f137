/**
 * Reports "closed" Ingresses for `wherry doctor` and `wherry why`. An Ingress is closed (it returns 503) if Wherry
 * cannot enforce its access-control annotations.
 */
import { wherryCommand } from "./command_text.ts";
import type { Cause } from "./diagnosis.ts";
import type { Finding } from "./finding.ts";
import type { ClosedRoute } from "./observation.ts";

const editCommand = ({ kind = "Ingress", namespace, name }: ClosedRoute) =>
  wherryCommand(["edit", kind.toLowerCase(), name], namespace);

export function closedRouteFindings(routes: readonly ClosedRoute[]): Finding[] {
  return [...Map.groupBy(routes, ({ namespace, name }) => `${namespace}/${name}`)].flatMap(
    ([qualifiedName, [first, ...more]]) =>
      first === undefined
        ? []
        : {
            id: "RouteClosed",
            about: qualifiedName,
            severity: "high",
            finding: `${first.kind ?? "Ingress"} ${qualifiedName} is closed: ${[first, ...more].map(({ message }) => message).join("; ")}`,
            risk: "clients cannot reach the application through this Ingress",
            command: editCommand(first),
            autoFixable: false,
          },
  );
}

export function closedRouteCauses(routes: readonly ClosedRoute[]): Cause[] {
  return routes.map((route) => ({
    id: "RouteClosed",
    summary: `its ${route.kind ?? "Ingress"} ${route.name} is closed`,
    evidence: route.message,
    remedy: {
      text: route.kind ? "Change the route or its middlewares" : "Change the annotations",
      command: editCommand(route),
    },
  }));
}
