import { isMap, isScalar, isSeq, parseDocument, visit } from "yaml";
import { withLineFeeds } from "../../lib/yaml/text.ts";
import type { Variable } from "./input.ts";

const maxVariables = 500;
const reference = /\$\$|\$\{([A-Za-z_]\w*)(?::?([-+?])([^}$]*))?|\$([A-Za-z_]\w*)/g;
const builtIn = ["COMPOSE_PROJECT_NAME", "PWD"];

/** The variables that Compose files substitute or pass on, in the order of their first use. Invalid YAML is tolerated. */
export function variablesIn(texts: readonly string[], envFile: string): Variable[] {
  const inEnvFile = new Set(Array.from(envFile.matchAll(/^[ \t]*(?:export )?(\w+)[ \t]*[=:]/gm), ([, name]) => name));
  const found = new Map<string, Variable>();
  const add = (name: string, isNeeded: boolean, fallback?: string) => {
    const known = found.get(name);
    if (builtIn.includes(name) || (known !== undefined && (known.isNeeded || !isNeeded))) return;
    found.set(name, { name, isNeeded, fallback, isInEnvFile: inEnvFile.has(name) });
  };
  for (const text of texts)
    visit(parseDocument(withLineFeeds(text), { uniqueKeys: false, logLevel: "silent" }), {
      Pair: (_, { key, value }) => {
        if (isScalar(key) && key.value === "environment") for (const name of passedOn(value)) add(name, false);
      },
      Scalar: (position, { value }) => {
        if (position === "key" || typeof value !== "string") return;
        for (const [, braced, operator, word, name = braced] of value.matchAll(reference))
          if (name !== undefined) add(name, operator !== "-" && operator !== "+", operator === "-" ? word : undefined);
      },
    });
  return [...found.values()].slice(0, maxVariables);
}

/** The names in `environment` that have no value, and so take the variable's. */
function passedOn(environment: unknown): string[] {
  const nodes = isSeq(environment)
    ? environment.items
    : isMap(environment)
      ? environment.items.filter(({ value }) => isScalar(value) && value.value === null).map(({ key }) => key)
      : [];
  return nodes.flatMap((node) =>
    isScalar(node) && /^[A-Za-z_]\w*$/.test(String(node.value)) ? String(node.value) : [],
  );
}
