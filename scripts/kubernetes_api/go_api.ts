/** The Go types of one release of k8s.io/api and its sibling modules, by the names of their OpenAPI definitions. */
import { dirname } from "node:path";
import { openModule } from "./go.ts";
import { type GoStruct, parseStructs } from "./go_structs.ts";

export interface GoApi {
  /** For example, "v0.37.3". */
  readonly release: string;
  goStruct(definition: string): GoStruct | undefined;
  /** The types in the stable versions of k8s.io/api for which client-go has a client. */
  stableKinds(): string[];
}

export function loadGoApi(version: string): GoApi {
  const api = openModule("k8s.io/api", version);
  const modules = new Map([["api", api]]);
  const packages = new Map<string, Map<string, GoStruct>>();
  const sourceOf = ([name = "", ...path]: readonly string[]) => {
    const module = modules.get(name) ?? openModule(`k8s.io/${name}`, api.version);
    modules.set(name, module);
    const isSource = (file: string) => file.endsWith(".go") && !/generated|_test\.go$/.test(file);
    const files = module.paths.filter((file) => dirname(file) === path.join("/") && isSource(file));
    return files.map(module.read).join("\n");
  };
  return {
    release: api.version,
    // "io.k8s.api.core.v1.Pod" is the struct Pod in the directory core/v1 of the module k8s.io/api.
    goStruct(definition) {
      const path = definition.split(".").slice(2);
      const name = path.pop() ?? "";
      const structs = packages.get(path.join("/")) ?? parseStructs(sourceOf(path), sourceOf(path.with(-1, "v1")));
      packages.set(path.join("/"), structs);
      return structs.get(name);
    },
    stableKinds() {
      const directories = [...new Set(api.paths.map(dirname))].filter((path) => /^\w+\/v\d+$/.test(path));
      return directories.flatMap((directory) => {
        const path = ["api", ...directory.split("/")];
        const types = [...sourceOf(path).matchAll(/^\/\/ \+genclient$.*?^type (\w+) struct/gms)];
        return types.map(([, name]) => ["io.k8s", ...path, name].join("."));
      });
    },
  };
}
