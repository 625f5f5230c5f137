/**
 * Generates field descriptors from Kubernetes' definitions, as the starting point for a new kind:
 * `bun scripts/kinds_from_definitions.ts OUT=DEFINITION[,DEFINITION...] ...`. Existing files are never overwritten. If
 * several outputs need a definition, assign it to one of them.
 */
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, relative } from "node:path";
import { loadPublished, type Property, scalarDefinitions } from "./kubernetes_api/published.ts";

const args = process.argv.slice(2);
if (args.length === 0) {
  console.error("usage: bun scripts/kinds_from_definitions.ts OUT.ts=DEFINITION[,DEFINITION...] ...");
  process.exit(2);
}
const { definitions, release, goStruct } = loadPublished();

const refName = (ref: string) => ref.slice("#/definitions/".length);
const shortName = (definition: string) => definition.slice(definition.lastIndexOf(".") + 1);

function refsOf(property: Property): string[] {
  if (property.$ref) {
    const name = refName(property.$ref);
    return name in scalarDefinitions ? [] : [name];
  }
  if (property.items) return refsOf(property.items);
  if (property.additionalProperties) return refsOf(property.additionalProperties);
  return [];
}

/** The output file of each definition: the one that the arguments assign, or else the only file that needs it. */
const fileByDefinition = new Map<string, string>();
const outputs = args.map((arg) => {
  const [file = "", names = ""] = arg.split("=");
  return { file, roots: names.split(",").filter((name) => name !== "") };
});
for (const { file, roots } of outputs) for (const root of roots) fileByDefinition.set(root, file);
const reachedBy = new Map<string, Set<string>>();
function reach(definition: string, file: string) {
  const files = reachedBy.get(definition) ?? new Set();
  if (files.has(file)) return;
  reachedBy.set(definition, files.add(file));
  const found = definitions[definition];
  if (!found) throw new Error(`Cannot find definition ${definition} in ${release}: check its spelling`);
  for (const property of Object.values(found.properties ?? {}))
    for (const name of refsOf(property))
      if (!fileByDefinition.has(name) || fileByDefinition.get(name) === file) reach(name, file);
}
for (const { file, roots } of outputs) for (const root of roots) reach(root, file);
for (const [definition, files] of reachedBy) {
  if (fileByDefinition.has(definition)) continue;
  const [only, ...more] = files;
  if (only === undefined || more.length > 0)
    throw new Error(
      `Cannot choose a file for ${definition}: ${[...files].join(" and ")} need it; assign it to one of them`,
    );
  fileByDefinition.set(definition, only);
}

function emitFile(file: string): string {
  const mine = [...fileByDefinition].filter(([, outputFile]) => outputFile === file).map(([definition]) => definition);
  const used = new Set<string>(["message", "type Infer"]);
  const imports = new Map<string, Set<string>>();
  const done = new Set<string>();
  const open = new Set<string>();
  const chunks: string[] = [];

  function typeExpression(property: Property): string {
    if (property.$ref) {
      const name = refName(property.$ref);
      const scalar = scalarDefinitions[name];
      if (scalar) {
        used.add(scalar);
        return scalar;
      }
      const outputFile = fileByDefinition.get(name);
      if (outputFile === undefined) throw new Error(`Cannot find a file for ${name}`);
      if (outputFile !== file) {
        const from = relative(dirname(file), outputFile);
        const path = from.startsWith(".") ? from : `./${from}`;
        imports.set(path, (imports.get(path) ?? new Set()).add(shortName(name)));
      }
      return shortName(name);
    }
    if (property.type === "array") {
      used.add("list");
      return `list(${typeExpression(property.items ?? {})})`;
    }
    if (property.additionalProperties) {
      used.add("map");
      return `map(${typeExpression(property.additionalProperties)})`;
    }
    const scalar =
      property.type === "string"
        ? property.format === "byte"
          ? "bytes"
          : "string"
        : property.type === "integer"
          ? property.format === "int64"
            ? "int64"
            : "int32"
          : property.type === "number"
            ? "double"
            : property.type === "boolean"
              ? "boolean"
              : "any";
    used.add(scalar);
    return scalar;
  }

  function emit(definition: string) {
    if (done.has(definition)) return;
    open.add(definition);
    const found = definitions[definition];
    const properties = found?.properties ?? {};
    const order = Object.entries(properties);
    for (const [, property] of order)
      for (const name of refsOf(property)) if (fileByDefinition.get(name) === file && !open.has(name)) emit(name);
    const lines = order.map(([name, property]) => {
      const path = goStruct(definition)?.get(name)?.number ?? [];
      const options: string[] = [];
      const mergeKey = property["x-kubernetes-patch-merge-key"];
      const strategy = property["x-kubernetes-patch-strategy"];
      const listType = property["x-kubernetes-list-type"];
      const keys = property["x-kubernetes-list-map-keys"];
      if (mergeKey !== undefined) options.push(`patchMergeKey: ${JSON.stringify(mergeKey)}`);
      if (strategy !== undefined) options.push(`patchStrategy: ${JSON.stringify(strategy)}`);
      if (listType !== undefined) options.push(`listType: ${JSON.stringify(listType)}`);
      if (keys !== undefined) options.push(`listMapKeys: ${JSON.stringify(keys)}`);
      const mapType = property["x-kubernetes-map-type"];
      if (mapType !== undefined) options.push(`mapType: ${JSON.stringify(mapType)}`);
      const kind = found?.required?.includes(name) ? "required" : "optional";
      used.add(kind);
      const expression = typeExpression(property);
      const recursive = refsOf(property).some((ref) => open.has(ref));
      const of = recursive ? `() => ${expression}` : expression;
      const key = /^[A-Za-z_$][\w$]*$/.test(name) ? name : JSON.stringify(name);
      const number = path.length === 1 ? String(path[0]) : JSON.stringify(path);
      return `  ${key}: ${kind}(${number}, ${of}${options.length > 0 ? `, { ${options.join(", ")} }` : ""}),`;
    });
    open.delete(definition);
    done.add(definition);
    const name = shortName(definition);
    const atomic = found?.["x-kubernetes-map-type"] === "atomic" ? `, { mapType: "atomic" }` : "";
    chunks.push(
      `export const ${name} = message(${JSON.stringify(definition)}, {\n${lines.join("\n")}\n}${atomic});\nexport type ${name} = Infer<typeof ${name}>;\n`,
    );
  }
  for (const definition of mine.sort()) emit(definition);
  const schemaFrom = relative(dirname(file), "src/kinds/schema.ts");
  const head = [
    `import { ${[...used].sort().join(", ")} } from "${schemaFrom.startsWith(".") ? schemaFrom : `./${schemaFrom}`}";`,
  ];
  for (const [path, names] of imports) head.push(`import { ${[...names].sort().join(", ")} } from "${path}";`);
  return `${head.join("\n")}\n\n${chunks.join("\n")}`;
}

for (const { file } of outputs) {
  if (existsSync(file)) {
    console.error(`skipped ${file}: it already exists`);
    continue;
  }
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, emitFile(file));
  console.error(`wrote ${file}`);
}
