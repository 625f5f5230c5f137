/** Finds an app's code among its bind mounts. It was edited before the deploy, so the backup has the new code. */
import { posix } from "node:path";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import type { Mount } from "../../compose/service/mounts.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import type { Rollback } from "./rollback.ts";

const scriptsOf = (container: unknown): string[] =>
  [...listAt(container, "command"), ...listAt(container, "args")]
    .flatMap((text) => String(text).match(/[\w./-]+\.(sh|py|[cm]?js|ts|rb|php|pl)(?![\w./-])/g) ?? [])
    .map((script) => posix.resolve("/", String(fieldOf(container, "workingDir") ?? ""), script));

/** Returns the bind mounts that contain the project's directory, or a script that their service's command names. */
export function codeMountsOf({ bundle }: Pick<Rollback, "bundle">): Mount[] {
  const directory = bundle.definition?.origin?.directory;
  return bundle.services.flatMap(({ name, workload, mounts }) => {
    const scripts = bundle.manifests
      .filter((one) => one.name === workload)
      .flatMap(({ object }) => containersOf(object).filter((container) => container.name === name))
      .flatMap(scriptsOf);
    const hasScript = (path: string) =>
      scripts.some(
        (script) =>
          isWithin(script, path) &&
          !mounts.some((inner) => inner.path.length > path.length && isWithin(script, inner.path)),
      );
    return mounts.filter(
      ({ backing, identity, path }) =>
        backing.type === "hostPath" &&
        (hasScript(path) ||
          (directory !== undefined && isWithin(directory, backing.path)) ||
          (identity?.type === "path" && /^[./]+$/.test(identity.source))),
    );
  });
}

export const hostPathsOf = (mounts: readonly Mount[]): string[] => [
  ...new Set(mounts.flatMap(({ backing }) => (backing.type === "hostPath" ? backing.path : []))),
];
