import type { ContainerRuntime } from "./runtime.ts";

/** Returns a runtime that takes each method from `overrides` if it is there, and otherwise from `runtime`. */
export function overridingRuntime(runtime: ContainerRuntime, overrides: Partial<ContainerRuntime>): ContainerRuntime {
  return new Proxy(runtime, {
    get(target, key) {
      const member: unknown = Reflect.get(key in overrides ? overrides : target, key);
      return typeof member === "function" ? member.bind(target) : member;
    },
  });
}
