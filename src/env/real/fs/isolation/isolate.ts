/** Keeps calls into file systems that may hang out of this process. See DESIGN.md. */
import { dirname } from "node:path";
import { localDiskTypes, outsideMountFinder } from "./locate.ts";
import type { FileHelper, HelperOptions } from "./mount_process.ts";

/** Arguments and results must be plain data, except that a method named "open" returns a DiskFile. */
type Method = (...args: never[]) => Promise<unknown>;

interface Rules<T extends Record<keyof T, Method>> {
  /** The methods that are quick, and may be abandoned. */
  readonly lookups?: readonly (keyof T)[];
  /** The path that a method touches (default: each argument that is an absolute path). */
  readonly paths?: { readonly [K in keyof T]?: (...args: Parameters<T[K]>) => string };
  /** The methods that only call statfs(2), which a local disk answers from memory. */
  readonly statistics?: readonly (keyof T)[];
  /** Keeps the helper between calls that come every few seconds, because starting it costs more. */
  readonly isPolled?: boolean;
}

export const isolatedObjects = new Map<string, object>();
const helpers = new Map<string, FileHelper>();
let isolation: { readonly options: HelperOptions; readonly find: ReturnType<typeof outsideMountFinder> } | undefined;

/** Without this, as in the CLI and in a helper, every call runs in this process. */
export function isolateOutsidePaths(dataDir: string, options: HelperOptions): void {
  isolation = { options, find: outsideMountFinder(dataDir) };
}

/** For a method that does not enter its path, and so works on a mount point that hangs. */
export const onlyParent = (path: string) => dirname(path);

export function isolate<T extends Record<keyof T, Method>>(target: string, object: T, rules: Rules<T> = {}): T {
  isolatedObjects.set(target, object);
  const run = async <K extends keyof T & string>(method: K, args: Parameters<T[K]>) => {
    const pathOf = rules.paths?.[method];
    const paths: readonly unknown[] = pathOf ? [pathOf(...args)] : args;
    const mount = paths
      .map((path) => (typeof path === "string" && path.startsWith("/") ? isolation?.find(path) : undefined))
      .find(Boolean);
    if (!isolation || !mount || (rules.statistics?.includes(method) && localDiskTypes.test(mount.type)))
      return object[method](...args);
    const { FileHelper } = await import("./mount_process.ts");
    const { device, point } = mount;
    const helper = helpers.get(device) ?? new FileHelper(isolation.options, point, () => helpers.delete(device));
    helpers.set(device, helper);
    if (rules.isPolled) helper.idleMs = 30_000;
    return helper.call({ target, method, args }, rules.lookups?.includes(method) === true);
  };
  const methods = Object.keys(object) as (keyof T & string)[];
  const wrapped = methods.map((method) => [method, (...args: Parameters<T[typeof method]>) => run(method, args)]);
  return Object.fromEntries(wrapped);
}

/** The program and arguments for `spawn` that run a command in a directory. */
export function inDirectory(directory: string, command: readonly string[]): [string, string[]] {
  return ["sh", ["-c", 'cd -P -- "$1" || exit 126; shift; exec "$@"', "sh", directory, ...command]];
}
