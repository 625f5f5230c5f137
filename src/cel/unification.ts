import { dyn, type Type, typeText } from "./types.ts";

/**
 * Infers the type parameters of signatures by matching. In `[1].indexOf(x)`, the A of `list(A).indexOf(A)` is int. Each
 * function call gets fresh parameters.
 */
export class Unification {
  readonly #bound = new Map<string, Type>();
  /** What to put back when an overload turns out not to fit. */
  #trail: [string, Type | undefined][] = [];
  #fresh = 0;

  /** A parameter that nothing else uses. */
  parameter(): Type {
    return { kind: "param", name: `_var${this.#fresh++}` };
  }

  /** The signature's types with parameters of their own. */
  instance(types: readonly Type[]): Type[] {
    const own = new Map<string, Type>();
    const rename = (name: string) => {
      const known = own.get(name) ?? this.parameter();
      own.set(name, known);
      return known;
    };
    return types.map((type) => mapParams(type, rename));
  }

  /** `attempt` leaves no trace where it returns false. */
  try(attempt: () => boolean): boolean {
    const outer = this.#trail;
    this.#trail = [];
    const fits = attempt();
    if (!fits)
      for (const [name, before] of this.#trail.reverse()) {
        if (before === undefined) this.#bound.delete(name);
        else this.#bound.set(name, before);
      }
    this.#trail = fits ? [...outer, ...this.#trail] : outer;
    return fits;
  }

  /** Every parameter replaced by what it stands for; `free`: what stands for those that are still open. */
  resolved(type: Type, free?: Type): Type {
    return mapParams(type, (name) => {
      const bound = this.#bound.get(name);
      return bound === undefined ? (free ?? { kind: "param", name }) : this.resolved(bound, free);
    });
  }

  /** Whether a value of type `from` may stand where `to` is wanted. Binds parameters on the way. */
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
    const bound = this.#bound.get(name);
    if (bound === undefined) {
      if (this.#mentions(type, name)) return false;
      this.#set(name, type);
      return true;
    }
    if (!this.assignable(type, bound)) return false;
    // int and dyn are dyn together.
    const both = general(bound, type);
    if (both !== bound && !this.#mentions(both, name)) this.#set(name, both);
    return true;
  }

  #set(name: string, type: Type): void {
    this.#trail.push([name, this.#bound.get(name)]);
    this.#bound.set(name, type);
  }

  #mentions(type: Type, name: string): boolean {
    let found = false;
    mapParams(this.resolved(type), (param) => {
      found ||= param === name;
      return dyn;
    });
    return found;
  }
}

function mapParams(type: Type, replace: (name: string) => Type): Type {
  switch (type.kind) {
    case "param":
      return replace(type.name);
    case "list":
      return { ...type, item: mapParams(type.item, replace) };
    case "map":
      return { kind: "map", key: mapParams(type.key, replace), value: mapParams(type.value, replace) };
    case "type":
      return { kind: "type", of: mapParams(type.of, replace) };
    case "opaque":
      return type.params.length === 0
        ? type
        : { ...type, params: type.params.map((inner) => mapParams(inner, replace)) };
    default:
      return type;
  }
}

/** Of two types that fit each other, one that both are: dyn wherever one of them is. Returns `a` itself where it is that. */
export function general(a: Type, b: Type): Type {
  if (a.kind === "dyn" || b.kind === "param") return a;
  if (b.kind === "dyn" || a.kind === "null") return b;
  if (a.kind === "list" && b.kind === "list") {
    const item = general(a.item, b.item);
    return item === a.item ? a : { ...a, item };
  }
  if (a.kind === "map" && b.kind === "map") {
    const [key, value] = [general(a.key, b.key), general(a.value, b.value)];
    return key === a.key && value === a.value ? a : { kind: "map", key, value };
  }
  if (a.kind === "opaque" && b.kind === "opaque") {
    const params = a.params.map((type, at) => general(type, b.params[at] ?? type));
    return params.every((type, at) => type === a.params[at]) ? a : { ...a, params };
  }
  return a;
}

/** "(int, string)", and "string.(int)" for a member: as cel-go's messages show arguments. */
export function argumentsText(types: readonly Type[], member: boolean): string {
  const [target, ...rest] = types;
  if (!member || target === undefined) return `(${types.map(typeText).join(", ")})`;
  return `${typeText(target)}.(${rest.map(typeText).join(", ")})`;
}
