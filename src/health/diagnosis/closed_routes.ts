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
            risk: "clients cannot reach the application through this route",
            command: editCommand(first),
            autoFixable: false,
          },
  );
}

/** Returns one cause for each Ingress. Its summary includes the reason, because `status` prints nothing else. */
export function closedRouteCauses(routes: readonly ClosedRoute[]): Cause[] {
  const byIngress = Map.groupBy(routes, ({ kind, namespace, name }) => `${kind} ${namespace}/${name}`);
  return [...byIngress.values()].flatMap(([route, ...more]): Cause[] => {
    if (route === undefined) return [];
    const evidence = [route.advice, ...more.map(({ message }) => message)].filter(Boolean).join("; ");
    return [
      {
        id: "RouteClosed",
        summary: `its ${route.kind ?? "Ingress"} ${route.name} is closed: ${route.cause ?? route.message}`,
        ...(evidence === "" ? {} : { evidence }),
        remedy: {
          text: route.kind ? "Change the route or its middlewares" : "Change the annotations",
          command: editCommand(route),
        },
      },
    ];
  });
}
