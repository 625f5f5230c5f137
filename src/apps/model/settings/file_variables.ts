/** Finds and changes the values that a Compose file sets under `environment`, and keeps the rest of its text. Pure. */
import { isMap, isScalar, isSeq, parseDocument } from "yaml";
import type { AppDefinition } from "./definition.ts";

export interface FileVariable {
  /** Unique in the app, and stable when other lines change. */
  readonly key: string;
  readonly path: string;
  readonly service: string;
  readonly name: string;
  readonly value: string;
  /** The scalar in the file, and what precedes the value in it: "NAME=" in a list, and nothing in a map. */
  readonly place: { readonly from: number; readonly to: number; readonly prefix: string };
}

type Files = Pick<AppDefinition, "files" | "paths">;

/** Omits values with a reference such as `${NAME}`, block scalars, and what a service gets through an alias. */
export function fileVariablesOf({ files, paths }: Files): FileVariable[] {
  return files.flatMap(({ path, text }) => {
    const isDeployed = paths?.length ? paths.includes(path) : /(^|\/)(docker-)?compose(\.override)?\.ya?ml$/.test(path);
    const services = isDeployed && text !== undefined && parseDocument(text, { logLevel: "silent" }).get("services");
    return (isMap(services) ? services.items : []).flatMap(({ key: serviceKey, value: spec }) => {
      const environment = isMap(spec) && spec.get("environment");
      const entries = isMap(environment)
        ? environment.items.map(({ key, value }) => ({ key: String(key), node: value }))
        : (isSeq(environment) ? environment.items : []).map((node) => ({ key: undefined, node }));
      return entries.flatMap(({ key, node }): FileVariable[] => {
        if (!isScalar(node) || node.value === null || !node.range || node.type?.startsWith("BLOCK")) return [];
        const written = node.source ?? String(node.value);
        const prefix = key === undefined ? /^[^=]+=/.exec(written)?.[0] : "";
        if (prefix === undefined || written.replaceAll("$$", "").includes("$")) return [];
        const service = String(serviceKey);
        const name = key ?? prefix.slice(0, -1);
        const value = written.slice(prefix.length).replaceAll("$$", "$");
        const place = { from: node.range[0], to: node.range[1], prefix };
        return [{ key: JSON.stringify([path, service, name]), path, service, name, value, place }];
      });
    });
  });
}

/** `values` has the new values by key. Throws if the files no longer have one of those variables. */
export function withFileVariables(request: Files, values: ReadonlyMap<string, string>): Files {
  const edited = fileVariablesOf(request).filter(({ key }) => values.has(key));
  if (edited.length < values.size)
    throw new Error("Another deploy has changed the files while you were editing. Reload the page.");
  const replace = (text: string, { key, place: { from, to, prefix } }: FileVariable) =>
    text.slice(0, from) + JSON.stringify(prefix + values.get(key)?.replaceAll("$", () => "$$")) + text.slice(to);
  const files = request.files.map((file) => {
    const own = edited.filter(({ path }) => path === file.path);
    // From the end, so that the earlier offsets stay valid.
    return own.length === 0 ? file : { ...file, text: own.reduceRight(replace, file.text ?? "") };
  });
  return { files };
}
