import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";

/**
 * Preloads the modules that servers and commands import on first use. Virtual time keeps advancing while a module is
 * read from disk. Without preloading, a simulation's timing would depend on whether an earlier simulation had already
 * loaded the module.
 */
export async function loadLazyModules(): Promise<void> {
  const source = join(import.meta.dirname, "..");
  const isSimulated = (path: string) => !/\/(real|process)\/|\.test(_support)?\.ts$/.test(path);
  await import("yaml");
  const patterns = ["{api,cli,server}/**/*.ts", "additions/{backup,builds,compose,deploy,sources,volumes}/**/*.ts"];
  for (const file of patterns.flatMap((pattern) => [...new Bun.Glob(pattern).scanSync({ cwd: source })]))
    for (const [, target = ""] of readFileSync(join(source, file), "utf8").matchAll(/\bimport\("(\.[^"]+\.ts)"\)/g))
      if (isSimulated(file) && isSimulated(target)) await import(join(source, dirname(file), target));
}
