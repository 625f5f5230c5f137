/** Builds the assets of a package.json beside the build file, unless Maven or Gradle does. */
import type { Note } from "../../../wherry_api/deploy/note.ts";
import { nodeVersion } from "../node/node.ts";
import { installLines, managerLines, managerOf, readPackageJson } from "../node/node_packages.ts";
import { aptInstall, type Lines, type Project, runWithSecrets } from "../recipe/recipe.ts";

/** Returns the stage before the build's, and the lines that copy the project into the build. */
export function assetsOf(project: Project, buildText: string): { stage: Lines; copy: Lines; note?: Note | false } {
  const bringsNode = /frontend-maven-plugin|com\.vaadin|org\.siouan|\bdownload(\s*=\s*|\.set\()true/.test(buildText);
  const callsNode = /node-gradle|quarkus-quinoa|(<executable>|commandLine\W+)np[mx]\b/.test(buildText);
  const manifest = bringsNode ? undefined : readPackageJson(project);
  if (manifest === undefined || !(callsNode || manifest.scripts.build)) return { stage: [], copy: ["COPY . ."] };
  const manager = managerOf(project, manifest);
  const { version } = nodeVersion({ ...project, earlier: undefined }, manifest);
  const base = [`FROM node:${version}${manager.needsCompiler ? "" : "-slim"} AS node`, ...managerLines(manager)];
  // From version 25, Node.js needs a library that the images of Java lack.
  const library = Number.parseInt(version, 10) >= 25 && aptInstall(["libatomic1"]);
  if (callsNode) return { stage: [...base, ""], copy: [library, "COPY --from=node /usr/local /usr/local", "COPY . ."] };
  const build = `${runWithSecrets(project, "npmrc", "yarnrc")} ${manager.name} run build && rm -rf node_modules`;
  return {
    stage: [...base, "WORKDIR /app", ...installLines(project, manifest, manager), build, ""],
    copy: ["COPY --from=node /app ."],
    note: manager.note,
  };
}
