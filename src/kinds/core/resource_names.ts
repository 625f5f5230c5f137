import { checkQualifiedName, type Errors } from "../machinery/validation.ts";
import { invalidValue } from "../meta/status_error.ts";

/** The standard resource names that a ResourceQuota can limit. They have no domain prefix. */
const quotaResources: ReadonlySet<string> = new Set([
  "cpu",
  "memory",
  "ephemeral-storage",
  "requests.cpu",
  "requests.memory",
  "requests.storage",
  "requests.ephemeral-storage",
  "limits.cpu",
  "limits.memory",
  "limits.ephemeral-storage",
  "pods",
  "resourcequotas",
  "services",
  "replicationcontrollers",
  "secrets",
  "persistentvolumeclaims",
  "configmaps",
  "services.nodeports",
  "services.loadbalancers",
]);

export function isQuotaResource(name: string): boolean {
  return quotaResources.has(name) || name.startsWith("hugepages-") || name.startsWith("requests.hugepages-");
}

export function validateResourceName(name: string, path: string): Errors {
  const errors = checkQualifiedName(name, path);
  if (errors.length > 0 || name.includes("/") || name === "storage" || isQuotaResource(name)) return errors;
  return [invalidValue(path, name, "must be a standard resource type or fully qualified")];
}
