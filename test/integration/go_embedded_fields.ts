/**
 * Go 1.27 lets a struct literal name the fields of an embedded struct. This rewrites such literals in a copy of the
 * Gateway API's conformance suite, so that Go 1.26 compiles it. Their values do not change.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const meta = "k8s.io/apimachinery/pkg/apis/meta/v1";
const api = "sigs.k8s.io/gateway-api/apis/v1";
const http = "sigs.k8s.io/gateway-api/conformance/utils/http";

/** The embedded struct that has the field, and its package. */
function embeddedFor(type: string, field: string): readonly [string, string] | undefined {
  if (type === "ExpectedRequest") return ["Request", http];
  if (type === "MirroredBackend") return ["BackendRef", http];
  if (type === "HTTPBackendRef" || type === "GRPCBackendRef") return ["BackendRef", api];
  if (type === "BackendRef") return ["BackendObjectReference", api];
  if (["APIVersion", "Kind"].includes(field)) return ["TypeMeta", meta];
  return ["Name", "Namespace", "Labels", "Annotations"].includes(field) ? ["ObjectMeta", meta] : undefined;
}

/** The offset of the comma or brace that ends the field at `from`. */
function endOfField(text: string, from: number): number {
  let depth = 0;
  for (const { 0: token, index } of text.slice(from).matchAll(/"(?:\\.|[^"\\])*"|`[^`]*`|\/\/.*|[,(){}[\]]/g)) {
    if (depth === 0 && (token === "," || token === "}")) return from + index;
    if ("({[".includes(token)) depth++;
    else if (")}]".includes(token)) depth--;
  }
  return text.length;
}

/** Rewrites the literals that the compiler's `errors` name. Returns false if there is none that it can rewrite. */
export function spellOutEmbeddedFields(directory: string, errors: string): boolean {
  const pattern = /^(\S+\.go):(\d+):(\d+): unknown field (\w+) in struct literal of type \S+\.(\w+)/gm;
  const known = [...errors.matchAll(pattern)].flatMap(([, file = "", line, column, field = "", type = ""]) => {
    const embedded = embeddedFor(type, field);
    return embedded === undefined ? [] : { file, line: Number(line), column: Number(column), embedded };
  });
  for (const [file, fields] of Map.groupBy(known, ({ file }) => file)) {
    let text = readFileSync(join(directory, file), "latin1");
    const lineStarts = [0, ...[...text.matchAll(/\n/g)].map(({ index }) => index + 1)];
    // Adjacent fields go into one literal.
    const runs: { from: number; to: number; embedded: readonly [string, string] }[] = [];
    for (const { line, column, embedded } of fields) {
      const from = (lineStarts[line - 1] ?? 0) + column - 1;
      const [last, to] = [runs.at(-1), endOfField(text, from)];
      if (last?.embedded[0] === embedded[0] && /^,(\s|\/\/.*)*$/.test(text.slice(last.to, from))) last.to = to;
      else runs.push({ from, to, embedded });
    }
    for (const {
      from,
      to,
      embedded: [name],
    } of runs.toReversed())
      text = `${text.slice(0, from)}${name}: of${name}.${name}{${text.slice(from, to)}}${text.slice(to)}`;
    for (const {
      embedded: [name, path],
    } of runs)
      if (!text.includes(`of${name} "`)) text = text.replace("import (", `import (\n\tof${name} "${path}"`);
    writeFileSync(join(directory, file), text, "latin1");
  }
  return known.length > 0;
}
