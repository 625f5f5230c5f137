/** As in Coolify, a default that a template gives a variable anywhere also applies to its bare references. */
import { type InterpolationContext, interpolateAll } from "../syntax/interpolation.ts";

/** Defaults that refer to each other could otherwise grow exponentially. */
const maxLength = 2000;

/** Returns the first default of each variable that has no value. `file` is the parsed YAML. */
export function sharedDefaultsOf(file: unknown, values: InterpolationContext["values"]): ReadonlyMap<string, string> {
  const sharedDefaults = new Map<string, string>();
  const onDefault = (name: string, value: string) => {
    if (!sharedDefaults.get(name) && value.length <= maxLength) sharedDefaults.set(name, value);
  };
  interpolateAll(file, { values, sharedDefaults, onDefault, onUnset: () => {} }, "");
  return sharedDefaults;
}
