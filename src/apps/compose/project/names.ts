import { ComposeError } from "../syntax/compose_error.ts";

/** The closest valid Kubernetes object name: lower case, hyphens, at most 63 characters. */
export function objectName(name: string): string {
  const converted = name
    .toLowerCase()
    .replaceAll(/[^a-z0-9-]+/g, "-")
    .replace(/^-+/, "")
    .replace(/^(?=\d)/, "s")
    .slice(0, 63)
    .replace(/-+$/, "");
  if (converted === "")
    throw new ComposeError(`"${name}" cannot be converted to a Kubernetes name: use letters or digits`);
  return converted;
}

/** The object name of each service. Throws ComposeError if two services would get the same name. */
export function objectNames(services: readonly string[]): ReadonlyMap<string, string> {
  const names = new Map<string, string>();
  for (const service of services) {
    const name = objectName(service);
    const other = [...names].find(([, taken]) => taken === name)?.[0];
    if (other !== undefined)
      throw new ComposeError(`the services ${other} and ${service} would both be named ${name}: rename one of them`);
    names.set(service, name);
  }
  return names;
}
