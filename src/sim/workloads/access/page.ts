/**
 * Renders the access matrix, which shows who may send which API request, as Markdown. Requests with the same responses
 * share a row.
 */
import { join } from "node:path";
import { type AccessMatrix, administrators, isDenied, type Outcome } from "./matrix.ts";
import { scopes } from "./resource_probes.ts";

export const matrixPath = join(import.meta.dirname, "MATRIX.md");

const inlineCode = (text: string) => `\`${text}\``;

function table(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.join(" | ")} |`;
  return [line(titles), `|${"---|".repeat(titles.length)}`, ...rows.map(line)].join("\n");
}

/** Groups the items for which `textOf` returns the same text. The groups are in order of first appearance. */
const groupByText = <T>(items: readonly T[], textOf: (item: T) => string) => [...Map.groupBy(items, textOf)];

function routeTable({ routes, identities }: AccessMatrix): string {
  const describeOutcome = ({ status, leaksOtherNamespace }: Outcome, identity: string) => {
    if (status >= 400) return `${identity} (${status})`;
    return leaksOtherNamespace && !administrators.includes(identity) ? `${identity} (sees other)` : identity;
  };
  const cellsOf = ({ outcomes }: AccessMatrix["routes"][number]) => {
    const notDenied = [...outcomes].filter(([, outcome]) => !isDenied(outcome));
    const forbidden = [...outcomes].filter(([, { status }]) => status === 403).map(([identity]) => identity);
    const distinctOutcomeTexts = new Set(notDenied.map(([, outcome]) => describeOutcome(outcome, "all")));
    const deniedIdentities = identities.filter((identity) => !notDenied.some(([name]) => name === identity));
    // If at most one identity is denied and the others have the same outcome, write "all" or "all except NAME".
    const identityTexts =
      deniedIdentities.length <= 1 && distinctOutcomeTexts.size === 1
        ? [[...distinctOutcomeTexts, ...deniedIdentities].join(" except ")]
        : notDenied.map(([identity, outcome]) => describeOutcome(outcome, identity));
    return `${identityTexts.join(", ") || "none"} | ${forbidden.join(", ")}`;
  };
  const rows = groupByText(routes, cellsOf).map(([cells, probes]) => {
    const names = [...Map.groupBy(probes, ({ route }) => route)].map(([route, routeProbes]) => {
      const hasAllVariants = routeProbes.length === routes.filter((probe) => probe.route === route).length;
      const name = inlineCode(`${route.method} ${route.path.replace("/wherry/v1/", "")}`);
      const variants = hasAllVariants ? "" : ` (${routeProbes.map(({ variant }) => variant).join(", ")})`;
      return `${route.listener === "kubelet" ? "kubelet " : ""}${name}${variants}`;
    });
    return [names.join(", "), cells];
  });
  return table(["Requests", "Not denied", "403"], rows);
}

const verbSets = [
  ["read", ["get", "list", "watch"]],
  ["write", ["create", "update", "patch", "delete", "deletecollection"]],
] as const;

function verbsText(allowed: readonly string[], supportedVerbs: readonly string[]): string {
  if (allowed.length === supportedVerbs.length && supportedVerbs.length > 3) return "everything";
  const sets = verbSets.filter(([, verbs]) => verbs.every((verb) => allowed.includes(verb)));
  const remaining = allowed.filter((verb) => !sets.some(([, verbs]) => verbs.some((each) => each === verb)));
  return [...sets.map(([name]) => name), ...remaining].join(" ");
}

function resourceCell(probes: AccessMatrix["resources"], identity: string): string {
  const texts = scopes.flatMap((scope) => {
    const probesInScope = probes.filter((probe) => probe.scope === scope);
    const allowed = probesInScope.flatMap(({ verb, outcomes }) => {
      const outcome = outcomes.get(identity);
      if (outcome === undefined || isDenied(outcome)) return [];
      const isWrite = !["get", "list", "watch"].includes(verb);
      const reachedAdmission = outcome.status < 400 || outcome.status === 409;
      // Admission can still deny an agent's authorized write. If the write failed before it reached admission, the
      // result is inconclusive, so mark it with "?".
      return [identity === "agent" && isWrite && !reachedAdmission ? `${verb}?` : verb];
    });
    const verbs = probesInScope.map(({ verb }) => verb);
    return allowed.length === 0 ? [] : [{ scope, text: verbsText(allowed, verbs) }];
  });
  // Most cluster-scoped resources are probed only with the scope "other", so their cells omit the scope.
  const hasSingleScope = probes.every(({ scope }) => scope === "other");
  return groupByText(texts, ({ text }) => text)
    .map(([text, groupItems]) =>
      hasSingleScope ? text : `${groupItems.map(({ scope }) => scope).join(", ")}: ${text}`,
    )
    .join("; ");
}

function resourceSection({ resources, identities }: AccessMatrix): string {
  const noAccessMessageOf = (identity: string) => {
    const outcomes = resources.flatMap(({ outcomes }) => outcomes.get(identity) ?? []);
    if (outcomes.every(({ status }) => status === 401)) return "Every request gets 401";
    return outcomes.every(isDenied) ? "Every request is denied" : "";
  };
  const identitiesByMessage = groupByText(
    identities.filter((identity) => !administrators.includes(identity)),
    noAccessMessageOf,
  );
  // An empty message means that the identity has some access, so it gets a column in the table.
  const identitiesWithAccess = identitiesByMessage.find(([text]) => text === "")?.[1] ?? [];
  const byResource = groupByText(resources, ({ resource }) => resource);
  const rows = groupByText(byResource, ([, probes]) =>
    identitiesWithAccess.map((name) => resourceCell(probes, name)).join(" | "),
  );
  return `${identitiesByMessage.flatMap(([text, names]) => (text === "" ? [] : [`- ${text}: ${names.join(", ")}.`])).join("\n")}

${table(
  ["Resources", ...identitiesWithAccess],
  rows.map(([cells, groupItems]) => [groupItems.map(([resource]) => resource).join(", "), cells]),
)}`;
}

export function matrixPage(matrix: AccessMatrix): string {
  return `# Access matrix

<!-- Generated from a simulated cluster's responses by \`bun scripts/access_matrix.ts\`. Do not edit. -->

A test sends every [route](../../../registry/ROUTES.md) and every verb of every resource with each
identity, and compares the responses with this page. Review a change to this page as a change to the
[security model](../../../../docs/security-model.md).

| Identity | Credential |
|---|---|
| anonymous | None |
| cookie | The cookie of the administrator's console session, without the page that signed in |
| view, edit | A ServiceAccount with that role in the *own* namespace |
| app view, app deploy | A person whom \`wherry invite\` gave that role for an app in the *own* namespace, which therefore has limits |
| invited admin, revoked account | A person with the role \`admin\`, and one after \`wherry access revoke\` |
| agent | The certificate of the agent that runs the own namespace's pod |
| removed agent | The certificate of an agent after \`wherry member remove\` |
| witness | The token with which a running witness joined. A witness has no client certificate |
| agent, witness or server token | A join token for that role |
| unbound token, revoked token | A join token without a role, and one that was revoked |
| admin | The admin token |

The *other* namespace has the same objects, and its pod runs on the server. For the objects of a node, own is the
agent's and other is the server's. *System* is \`kube-system\`, and *all* is a request for all namespaces.

## Routes

Paths without a leading slash are under \`/wherry/v1/\`. An identity that a row does not name gets 401. A status in
parentheses means that the request was not denied, but failed: many requests are empty, or name something that does not
exist. "Sees other" means that the response names the other namespace.

${routeTable(matrix)}

## Resources

Writes are dry runs that add an annotation, so they also pass admission. "Read" is get, list and watch.

${resourceSection(matrix)}

## What is backed up

${table(
  ["In the own namespace", "Accepted from"],
  matrix.backupChanges.map(([change, outcomes]) => [
    change,
    [...outcomes].flatMap(([identity, { status }]) => (status < 400 ? identity : [])).join(", "),
  ]),
)}

## A witness on the peer port

${table(
  ["At a restart, the witness tries to", "Result"],
  matrix.witnessChanges.map(([change, isAccepted]) => [change, isAccepted ? "Accepted" : "Rejected"]),
)}
`;
}
