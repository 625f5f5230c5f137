/** Chooses which files of an uploaded directory leave the browser. */
import { GitIgnore, needsDotEnv } from "../../../../apps/builds/context/gitignore.ts";
import { maxRequestBytes } from "../../../../apps/deploy/protocol/protocol.ts";

const projectFile =
  /^((package|composer)\.json|pyproject\.toml|requirements\.txt|Pipfile|go\.mod|pom\.xml|(build|settings)\.gradle(\.kts)?|index\.html|((public|public_html|web)\/)?index\.php)$/;
/** A build reads its credentials and versions from these, even if they are ignored. */
const settingsFile = /^(\.(npmrc|yarnrc\.yml|netrc|nvmrc|sdkmanrc|\w+-versions?)|auth\.json)$/;
/** Libraries bring Dockerfiles of their own, and so does a new Quarkus project. */
const ownBuildFile =
  /^(?!vendor\/|target\/|build\/|src\/main\/docker\/)(.*\/)?(dockerfile|containerfile|[^/]*compose[^/]*\.ya?ml$)/i;

/**
 * A project without a Dockerfile loses what its build would ignore, so that `.env` is neither shown nor stored. The
 * browser cannot ask Git what it tracks, so `ignored` names those files, or their outermost ignored directory.
 */
export async function filesToUpload<File extends Pick<Blob, "text" | "size">>(
  filesByPath: ReadonlyMap<string, File>,
): Promise<{ kept: [path: string, file: File][]; ignored: string[] }> {
  const files = [...filesByPath].filter(
    ([path]) => !/(^|\/)(\.git|node_modules|\.venv|__pycache__|\.next|\.nuxt|\.gradle)\//.test(path),
  );
  const isSourceCode =
    files.some(([path]) => projectFile.test(path)) && !files.some(([path]) => ownBuildFile.test(path));
  // Symfony and Spring come with a Compose file. Such a project loses only libraries and output, and only if it must.
  const isTooLarge = files.reduce((sum, [, { size }]) => sum + size, 0) > maxRequestBytes;
  const mayGo = (path: string) => isSourceCode || (isTooLarge && /^(vendor|var|target|build)\//.test(path));
  const rules = new GitIgnore("", { keepsDotEnv: needsDotEnv(await filesByPath.get("composer.json")?.text()) });
  for (const [path, file] of files)
    if (/(^|\/)\.gitignore$/.test(path)) rules.add(path.replace(/\/?\.gitignore$/, ""), await file.text());
  const isKept = ([path]: [string, File]) => !mayGo(path) || !rules.excludes(path) || settingsFile.test(path);
  const outermost = ([path]: [string, File]) =>
    [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index)).find((one) => rules.excludes(one, true)) ?? path;
  return { kept: files.filter(isKept), ignored: [...new Set(files.filter((one) => !isKept(one)).map(outermost))] };
}
