import { byteLength } from "../machinery/names.ts";
import { checkQualifiedName, type Errors } from "../machinery/validation.ts";
import { invalidValue, requiredValue, tooLongValue } from "../meta/status_error.ts";

const maxParameters = 512;
const maxBytes = 256 * 1024;

export function checkProvisioner(provisioner: string, path: string): Errors {
  if (provisioner === "") return [requiredValue(path)];
  return checkQualifiedName(provisioner.toLowerCase(), path);
}

/**
 * Validates the size of provisioner parameters. Their content is not validated, because it is passed to the provisioner
 * unchanged.
 */
export function checkParameters(parameters: Readonly<Record<string, string>>, path: string): Errors {
  const entries = Object.entries(parameters);
  if (entries.length > maxParameters) return [tooLongValue(path, maxParameters)];
  const errors = entries
    .filter(([key]) => key === "")
    .map(([key]) => invalidValue(path, key, "field can not be empty."));
  const size = entries.reduce((sum, [key, value]) => sum + byteLength(key) + byteLength(value), 0);
  return size > maxBytes ? [...errors, tooLongValue(path, maxBytes)] : errors;
}
