/** Reads how the Traefik Middleware objects that a route names restrict access. Pure. */
import { fieldOf, listAt } from "../../lib/record.ts";
import { allowsAllAddresses } from "./access_restrictions.ts";

const providerSuffix = "@kubernetescrd";

/** Traefik replaces each run of other characters than letters and digits in a qualified name. */
const normalized = (name: string) => name.replace(/[^a-z\d]+/gi, "-");

function isNamed(middleware: unknown, reference: string): boolean {
  const name = fieldOf(middleware, "metadata", "name");
  const qualified = `${fieldOf(middleware, "metadata", "namespace")}-${name}${providerSuffix}`;
  return reference.endsWith(providerSuffix) ? normalized(reference) === normalized(qualified) : reference === name;
}

/** Returns the types of access restriction, also those inside chains. `middlewares` are of the route's namespace. */
export function middlewareProtections(references: readonly string[], middlewares: readonly unknown[]): string[] {
  const types = new Set<string>();
  // The loop also visits the names that it adds, each once, so a chain that contains itself ends.
  const names = new Set(references);
  for (const name of names) {
    const middleware = middlewares.find((one) => isNamed(one, name));
    for (const [type, options] of Object.entries(fieldOf(middleware, "spec") ?? {})) {
      if (type.endsWith("Auth")) types.add("login");
      if (type.startsWith("ip") && !allowsAllAddresses(listAt(options, "sourceRange").join())) types.add("allow-list");
      if (type === "chain")
        for (const inner of listAt(options, "middlewares")) names.add(String(fieldOf(inner, "name")));
    }
  }
  return [...types];
}
