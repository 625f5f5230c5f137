/** Generates ingress-annotations.md from the table of annotations: `bun scripts/annotation_docs.ts`. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type CatalogRow, type CatalogSection, catalog } from "../src/ingress/annotations/catalog.ts";
import { ignorableDirectives, snippetRisk } from "../src/ingress/annotations/snippets.ts";

export const pagePath = join(import.meta.dirname, "../docs/kubernetes/reference/ingress-annotations.md");

const code = (names: readonly string[]) => names.map((name) => `\`${name}\``).join(", ");
const wrapped = (text: string) => text.replace(/(.{1,120})(?: |$)/g, "$1\n").trimEnd();

function treatment({ implemented, restrictsAccess, risk, noopValues, sameAs }: CatalogRow): string {
  if (implemented) return sameAs === undefined ? "Implemented" : `Implemented as \`${sameAs}\``;
  if (risk === snippetRisk) return "Restricts access, unless the [snippet](#snippets) is harmless";
  if (restrictsAccess) return risk === undefined ? "Restricts access" : "Restricts access, depending on the value";
  return noopValues?.test("any value") ? "Harmless, no event" : "Harmless";
}

function notes({ note, onService, scope }: CatalogRow): string {
  const parts = [onService && "set on the Service", scope === "host" && "applies to the whole host", note];
  return parts.filter(Boolean).join("; ");
}

function section({ title, prefixes, rows }: CatalogSection): string {
  const groups = Map.groupBy(rows, (row) => `${treatment(row)} | ${notes(row)}`);
  const lines = [...groups].map(([cells, same]) => `| ${code(same.flatMap(({ names }) => names))} | ${cells} |`);
  return `## ${title}

${prefixes.length === 1 ? "Prefix" : "Prefixes"}: ${code(prefixes)}

| Annotations | Class | Notes |
|---|---|---|
${lines.join("\n")}
`;
}

export function annotationPage(): string {
  return `# Ingress annotations

<!-- Generated from src/ingress/annotations/catalog.ts by \`bun scripts/annotation_docs.ts\`. Do not edit. -->

Wherry serves [Ingresses](../guides/ingress.md) that were written for other controllers. Each of their annotations has a class:

| Class | What Wherry does |
|---|---|
| Implemented | Applies it. A value that it cannot honour raises an event, and closes the route if it restricts access. As in ingress-nginx, \`proxy-ssl-verify\` without \`proxy-ssl-secret\` leaves the route open. |
| Harmless | Serves the Ingress without it, and names it in an \`AnnotationIgnored\` event. |
| Restricts access | Closes the route: requests get 503, and a \`NotServed\` event names the annotation. |

A value that asks for what Wherry does anyway, such as \`enable-modsecurity: "false"\`, raises no event. An unknown
annotation with one of the prefixes below closes the route if its name suggests access control (\`auth\`, \`allow\`,
\`limit\` and so on); otherwise it is harmless. Under the old prefix \`ingress.kubernetes.io/\`, an annotation of
ingress-nginx that is not listed there is never applied: it closes the route if it restricts access.

## Closed routes

\`wherry doctor\` lists closed routes. Replace the annotation with an implemented one, or enforce access another way and
remove it. If the application is safe without it, list it in \`wherry.io/serve-without\`, with or without its prefix:

\`\`\`sh
wherry annotate ingress shop wherry.io/serve-without=router.middlewares,nginx.org/limit-req-rate
\`\`\`

Only the listed annotations are waived, and only while they cannot be enforced.
An \`AccessControlWaived\` event names them.

## Snippets

Wherry does not run nginx, so snippets are not applied. A snippet closes its route, and a server snippet closes every
Ingress of its host, unless it contains only these directives:

${wrapped(code(ignorableDirectives))}

Also harmless are \`if\` blocks of such directives, \`set\` for your own variables, and \`proxy_set_header\` and
\`grpc_set_header\` unless they remove a header or set one that identifies the client. A \`location\` block, \`return\` and
\`rewrite\` can hide a path, so they close the route.

${catalog.map(section).join("\n")}`;
}

if (import.meta.main) writeFileSync(pagePath, annotationPage());
