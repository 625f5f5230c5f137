export type JsonObject = { [field: string]: unknown };

/** Returns an own property. The prototype is ignored, because `name` is untrusted and may be "constructor". */
export function getOwn<T>(object: Readonly<Record<string, T>> | undefined, name: string): T | undefined {
  return object !== undefined && Object.hasOwn(object, name) ? object[name] : undefined;
}

/** Sets an own property, even if the name is "__proto__". */
export function setOwn(object: JsonObject, name: string, value: unknown): void {
  if (name === "__proto__")
    Object.defineProperty(object, name, { value, enumerable: true, writable: true, configurable: true });
  else object[name] = value;
}
