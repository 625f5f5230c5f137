/** Chooses a volume's StorageClass from its `driver_opts`. */
import { failoverClassName, replicatedClassName } from "../../../wherry_api/storage/replicated_classes.ts";
import { ComposeError } from "./compose_error.ts";

/** Returns the name of the StorageClass, or undefined for the cluster's default class. */
export function storageClassOf(volume: string, options: Readonly<Record<string, unknown>>): string | undefined {
  const where = `volumes.${volume}.driver_opts`;
  const { class: name, failover = false } = options;
  if (name !== undefined && (typeof name !== "string" || !/^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$/.test(name)))
    throw ComposeError.at(
      `${where}.class`,
      ` is ${JSON.stringify(name)}: it must name a StorageClass, such as replicated`,
    );
  if (String(failover) === "false") return name;
  if (String(failover) !== "true")
    throw ComposeError.at(`${where}.failover`, ` is ${JSON.stringify(failover)}: it must be "true" or "false"`);
  if (name !== replicatedClassName)
    throw ComposeError.at(`${where}.failover`, ` needs "class: ${replicatedClassName}"`);
  return failoverClassName;
}
