import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";

let loaded: Promise<void> | undefined;

/**
 * Preloads the modules that servers and commands import on first use. Virtual time keeps advancing while a module is
 * read from disk. Without preloading, a simulation's timing would depend on whether an earlier simulation had already
 * loaded the module.
 */
export function loadLazyModules(): Promise<void> {
  loaded ??= importLazyModules();
  return loaded;
}

async function importLazyModules(): Promise<void> {
  const sourceDir = join(import.meta.dirname, "..");
  const runsInSimulation = (path: string) => !/\/(real|process)\/|\.test(_support)?\.ts$/.test(path);
  await import("yaml");
  const patterns = ["{api,cli,server}/**/*.ts", "apps/**/*.ts", "data/**/*.ts", "console/*.ts"];
  for (const file of patterns.flatMap((pattern) => [...new Bun.Glob(pattern).scanSync({ cwd: sourceDir })]))
    for (const [, target = ""] of readFileSync(join(sourceDir, file), "utf8").matchAll(/\bimport\("(\.[^"]+\.ts)"\)/g))
      if (runsInSimulation(file) && runsInSimulation(target)) await import(join(sourceDir, dirname(file), target));
}
