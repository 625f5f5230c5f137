import { dyn, type Type, typeText } from "./types.ts";

/**
 * Infers the type parameters of function signatures by unification. For example, in `[1].indexOf(x)`, the A in
 * `list(A).indexOf(A)` is int. Each function call gets fresh parameters.
 */
export class Unification {
  readonly #bindings = new Map<string, Type>();
  /** The previous bindings, to restore if an overload does not match. */
  #undoLog: [string, Type | undefined][] = [];
  #nextParamId = 0;

  /** Creates a fresh type parameter. */
  freshParameter(): Type {
    return { kind: "param", name: `_var${this.#nextParamId++}` };
  }

  /** Instantiates a signature's types with fresh parameters. */
  instantiate(types: readonly Type[]): Type[] {
    const freshParams = new Map<string, Type>();
    const rename = (name: string) => {
      const parameter = freshParams.get(name) ?? this.freshParameter();
      freshParams.set(name, parameter);
      return parameter;
    };
    return types.map((type) => replaceTypeParams(type, rename));
  }

  /** Runs `attempt`, and undoes its bindings if it returns false. */
  rollBackOnFailure(attempt: () => boolean): boolean {
    const outerUndoLog = this.#undoLog;
    this.#undoLog = [];
    const succeeded = attempt();
    if (!succeeded)
      for (const [name, before] of this.#undoLog.reverse()) {
        if (before === undefined) this.#bindings.delete(name);
        else this.#bindings.set(name, before);
      }
    this.#undoLog = succeeded ? [...outerUndoLog, ...this.#undoLog] : outerUndoLog;
    return succeeded;
  }

  /** Replaces the bound type parameters with their types. Unbound parameters are replaced with `fallback`, if given. */
  resolve(type: Type, fallback?: Type): Type {
    return replaceTypeParams(type, (name) => {
      const bound = this.#bindings.get(name);
      return bound === undefined ? (fallback ?? { kind: "param", name }) : this.resolve(bound, fallback);
    });
  }

  /** Whether type `from` is assignable to `to`. Binds type parameters as a side effect. */
  assignable(from: Type, to: Type): boolean {
    if (to.kind === "param") return this.#bind(to.name, from);
    if (from.kind === "param") return this.#bind(from.name, to);
    if (from.kind === "dyn" || to.kind === "dyn") return true;
    if (from.kind === "null") return ["null", "object", "opaque", "duration", "timestamp"].includes(to.kind);
    switch (from.kind) {
      case "list":
        return to.kind === "list" && this.assignable(from.item, to.item);
      case "map":
        return to.kind === "map" && this.assignable(from.key, to.key) && this.assignable(from.value, to.value);
      case "object":
        return to.kind === "object" && from.name === to.name;
      case "opaque":
        return (
          to.kind === "opaque" &&
          from.name === to.name &&
          from.params.every((type, at) => this.assignable(type, to.params[at] ?? dyn))
        );
      default:
        return from.kind === to.kind;
    }
  }

  #bind(name: string, type: Type): boolean {
    if (type.kind === "param" && type.name === name) return true;
    const bound = this.#bindings.get(name);
    if (bound === undefined) {
      if (this.#containsParameter(type, name)) return false;
      this.#set(name, type);
      return true;
    }
    if (!this.assignable(type, bound)) return false;
    // Widen the binding: for example, int and dyn unify to dyn.
    const widened = moreGeneral(bound, type);
    if (widened !== bound && !this.#containsParameter(widened, name)) this.#set(name, widened);
    return true;
  }

  #set(name: string, type: Type): void {
    this.#undoLog.push([name, this.#bindings.get(name)]);
    this.#bindings.set(name, type);
  }

  #containsParameter(type: Type, name: string): boolean {
    let found = false;
    replaceTypeParams(this.resolve(type), (param) => {
      found ||= param === name;
      return dyn;
    });
    return found;
  }
}

function replaceTypeParams(type: Type, replace: (name: string) => Type): Type {
  switch (type.kind) {
    case "param":
      return replace(type.name);
    case "list":
      return { ...type, item: replaceTypeParams(type.item, replace) };
    case "map":
      return { kind: "map", key: replaceTypeParams(type.key, replace), value: replaceTypeParams(type.value, replace) };
    case "type":
      return { kind: "type", of: replaceTypeParams(type.of, replace) };
    case "opaque":
      return type.params.length === 0
        ? type
        : { ...type, params: type.params.map((inner) => replaceTypeParams(inner, replace)) };
    default:
      return type;
  }
}

/**
 * Combines two compatible types into the more general type, using dyn wherever either has dyn. For example, list(int)
 * and list(dyn) give list(dyn). Returns `a` itself if it is already general enough.
 */
export function moreGeneral(a: Type, b: Type): Type {
  if (a.kind === "dyn" || b.kind === "param") return a;
  if (b.kind === "dyn" || a.kind === "null") return b;
  if (a.kind === "list" && b.kind === "list") {
    const item = moreGeneral(a.item, b.item);
    return item === a.item ? a : { ...a, item };
  }
  if (a.kind === "map" && b.kind === "map") {
    const key = moreGeneral(a.key, b.key);
    const value = moreGeneral(a.value, b.value);
    return key === a.key && value === a.value ? a : { kind: "map", key, value };
  }
  if (a.kind === "opaque" && b.kind === "opaque") {
    const params = a.params.map((type, at) => moreGeneral(type, b.params[at] ?? type));
    return params.every((type, at) => type === a.params[at]) ? a : { ...a, params };
  }
  return a;
}

/** Formats argument types as in cel-go's messages: "(int, string)", or "string.(int)" for a member call. */
export function argumentsText(types: readonly Type[], isMemberCall: boolean): string {
  const [target, ...rest] = types;
  if (!isMemberCall || target === undefined) return `(${types.map(typeText).join(", ")})`;
  return `${typeText(target)}.(${rest.map(typeText).join(", ")})`;
}
