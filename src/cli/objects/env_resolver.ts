import { resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, anyObject } from "../../client/rest/object.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import type { Container, EnvVar } from "../../kinds/core/pod/container.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { integerValue, milliValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { isRecord } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";

/** Thrown if a variable's value cannot be resolved. The messages match kubectl's. */
export class UnresolvedVariableError extends Error {}

/**
 * Resolves variable references for `set env --list --resolve`: ConfigMap and Secret keys, fields of the object, and
 * container resources. Each ConfigMap and Secret is read once.
 */
export class VariableResolver {
  readonly #cli: Cli;
  readonly #objectCache = new Map<string, Promise<AnyObject>>();

  constructor(cli: Cli) {
    this.#cli = cli;
  }

  /** Returns the variable's value. Throws UnresolvedVariableError if the reference cannot be resolved. */
  async valueOf(
    { value = "", valueFrom }: DeepReadonly<EnvVar>,
    container: DeepReadonly<Container>,
    object: AnyObject,
  ): Promise<string> {
    const namespace = object.metadata?.namespace;
    const { configMapKeyRef, secretKeyRef, fieldRef, resourceFieldRef } = valueFrom ?? {};
    if (configMapKeyRef) {
      const { name = "", key } = configMapKeyRef;
      return (await this.#readKey("config map", namespace, name, key)) ?? "";
    }
    if (secretKeyRef) {
      const { name = "", key } = secretKeyRef;
      const encoded = await this.#readKey("secret", namespace, name, key);
      return new TextDecoder().decode(Uint8Array.fromBase64(encoded));
    }
    if (fieldRef) return resolveFieldRef(object, fieldRef.fieldPath);
    return resourceFieldRef
      ? resolveResourceFieldRef(container, resourceFieldRef.resource, resourceFieldRef.divisor)
      : value;
  }

  async #readKey(
    source: "config map" | "secret",
    namespace: string | undefined,
    name: string,
    key: string,
  ): Promise<string> {
    const { api } = await this.#cli.session();
    const path = resourcePath(source === "secret" ? secretKind : configMapKind, namespace, name);
    const pendingObject = this.#objectCache.get(path) ?? api.json({ method: "GET", path }).then(anyObject);
    this.#objectCache.set(path, pendingObject);
    const { data } = await pendingObject.catch((error: unknown) => {
      throw error instanceof StatusError ? new UnresolvedVariableError(error.message, { cause: error }) : error;
    });
    const value = isRecord(data) && Object.hasOwn(data, key) ? data[key] : undefined;
    if (typeof value !== "string") throw new UnresolvedVariableError(`key ${key} not found in ${source} ${name}`);
    return value;
  }
}

/** Resolves a fieldRef. Only metadata fields are supported, because the others need a running pod. */
function resolveFieldRef({ metadata = {} }: AnyObject, path: string): string {
  const [, field = "", key] = /^metadata\.(\w+)(?:\['(.+)'\])?$/.exec(path) ?? [];
  if (field === "labels" || field === "annotations") {
    const pairs = metadata[field] ?? {};
    if (key !== undefined) return pairs[key] ?? "";
    const names = Object.keys(pairs).sort();
    return names.map((name) => `${name}=${JSON.stringify(pairs[name])}`).join("\n");
  }
  if (key === undefined && (field === "name" || field === "namespace" || field === "uid")) return metadata[field] ?? "";
  throw new UnresolvedVariableError(`unsupported fieldPath: ${path}`);
}

function resolveResourceFieldRef({ resources }: DeepReadonly<Container>, resource: string, divisor = "1"): string {
  const [part, name = ""] = resource.split(".");
  if ((part !== "limits" && part !== "requests") || !/^(cpu|memory|ephemeral-storage|hugepages-.+)$/.test(name))
    throw new UnresolvedVariableError(`unsupported container resource : ${resource}`);
  const amountOf = (text: string) => (name === "cpu" ? milliValue : integerValue)(parseQuantity(text));
  const amount = amountOf(resources?.[part]?.[name] ?? "0");
  return String(Math.ceil(amount / amountOf(divisor === "0" ? "1" : divisor)));
}
