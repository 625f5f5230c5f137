/** Checks package-lock.json against package.json. */
import type { Violation } from "./source.ts";

interface LockedPackage {
  readonly version?: string;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
}

/**
 * Each dependency must have the same exact version in both files, and no unused package may be locked. `npm ci` skips
 * an unused package, and bootstrap.sh would then reinstall on every run.
 */
export function checkLock(
  manifest: Pick<LockedPackage, "dependencies" | "devDependencies">,
  lock: { readonly packages: Readonly<Record<string, LockedPackage>> },
): Violation[] {
  const violations: Violation[] = [];
  const report = (file: string, rule: string) => violations.push({ file, line: 1, rule });
  const root = lock.packages[""];
  for (const field of ["dependencies", "devDependencies"] as const) {
    const wanted = manifest[field] ?? {};
    const locked = root?.[field] ?? {};
    for (const [name, version] of Object.entries(wanted)) {
      if (!/^\d+\.\d+\.\d+(-[\w.]+)?$/.test(version))
        report("package.json", `${name} "${version}" is not an exact version`);
      if (locked[name] !== version || lock.packages[`node_modules/${name}`]?.version !== version)
        report("package-lock.json", `${name} ${version} of package.json is not locked: run npm install`);
    }
    for (const name of Object.keys(locked))
      if (wanted[name] === undefined) report("package-lock.json", `${name} is not in package.json: run npm install`);
  }
  const needed = new Set<string>();
  /** Resolves a package as Node does: in the dependent's directory, then in its parents. */
  const need = (from: string, name: string) => {
    for (let directory = from; ; directory = directory.slice(0, Math.max(0, directory.lastIndexOf("/node_modules/")))) {
      const path = `${directory === "" ? "" : `${directory}/`}node_modules/${name}`;
      const found = lock.packages[path];
      if (found !== undefined) {
        if (!needed.has(path)) {
          needed.add(path);
          needs(path, found);
        }
        return;
      }
      if (directory === "") return;
    }
  };
  const needs = (path: string, of: LockedPackage) => {
    const names = { ...of.dependencies, ...of.optionalDependencies, ...of.peerDependencies };
    for (const name of Object.keys(names)) need(path, name);
  };
  needs("", { dependencies: { ...manifest.dependencies, ...manifest.devDependencies } });
  for (const path of Object.keys(lock.packages))
    if (path !== "" && !needed.has(path)) report("package-lock.json", `${path} is locked but unused`);
  return violations;
}
