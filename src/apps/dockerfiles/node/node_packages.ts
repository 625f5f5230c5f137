/** Reads package.json, and installs the dependencies with the package manager of the lock file. */
import { z } from "zod";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { isPublicVariable } from "../../compose/source_code/generated_dockerfile.ts";
import {
  argLines,
  argumentNames,
  copyLines,
  type Lines,
  NothingToStartError,
  type Project,
  readManifest,
  runWithSecrets,
} from "../recipe/recipe.ts";

/** npm ignores a field of the wrong type, and so does this. */
const Texts = z.record(z.string(), z.string().catch("")).catch({});
const Engine = z.object({ name: z.string(), version: z.string().catch("") });
/** A list has alternatives, of which the first is taken. */
const DevEngine = z.preprocess((value) => [value].flat()[0], Engine.optional()).catch(undefined);
const PackageJson = z.object({
  scripts: Texts,
  engines: Texts,
  volta: Texts,
  dependencies: Texts,
  devDependencies: Texts,
  main: z.string().catch(""),
  homepage: z.string().catch(""),
  module: z.string().catch(""),
  packageManager: z.string().catch(""),
  devEngines: z.object({ runtime: DevEngine, packageManager: DevEngine }).partial().catch({}),
  workspaces: z.unknown().optional(),
});
export type PackageJson = z.infer<typeof PackageJson>;

export const readPackageJson = (project: Project, path = "package.json") => readManifest(project, path, PackageJson);

const lockFiles = {
  "package-lock.json": "npm",
  "npm-shrinkwrap.json": "npm",
  "pnpm-lock.yaml": "pnpm",
  "yarn.lock": "yarn",
  "bun.lock": "bun",
  "bun.lockb": "bun",
};

export interface Manager {
  readonly name: string;
  /** The npm package that provides it. The image has npm. */
  readonly tool: string | undefined;
  readonly install: string;
  readonly lockFile: string | undefined;
  readonly needsCompiler: boolean;
  /** Set if the project has the lock file of another manager too. */
  readonly note: Note | false;
}

/** The packages that may compile C++ or clone a repository, and the helpers by which a lock file reveals others. */
const nativePattern =
  /["\s/](node-gyp|prebuild-install|node-pre-gyp|nan|bindings|better-sqlite3|sqlite3|bcrypt|argon2|canvas|node-pty|prisma)["@:]|"(git\+(ssh|https)[^"]*#|github:)/;

export function managerOf(project: Project, { packageManager, devEngines, engines, scripts }: PackageJson): Manager {
  const [, declared = /^(npm|pnpm|yarn|bun)$/.exec(devEngines.packageManager?.name ?? "")?.[0], declaredVersion] =
    /^(npm|pnpm|yarn|bun)@(\d+\.\d+\.\d+)/.exec(packageManager) ?? [];
  const locks = Object.entries(lockFiles).filter(([file, one]) => project.has(file) && one === (declared ?? one));
  const implied = /^bun /.test(scripts.start ?? "") ? "bun" : ["pnpm", "yarn", "bun"].find((one) => engines[one]);
  const likeliest = project.has("pnpm-workspace.yaml") ? "pnpm" : implied;
  const [lockFile, name = declared ?? implied ?? "npm"] = locks.find(([, one]) => one === likeliest) ?? locks[0] ?? [];
  const [otherLock] = locks.find(([, one]) => one !== name) ?? [];
  const note =
    otherLock !== undefined &&
    noteOf`TwoLockFiles: ${name} installs from ${lockFile}, and ${otherLock} is ignored. Delete the one that you do not use, or set packageManager in package.json`;
  // One of two lock files is usually out of date.
  const isFrozen = lockFile !== undefined && otherLock === undefined;
  const lock = project.read(lockFile ?? "") ?? "";
  const needsCompiler = project.has("binding.gyp") || nativePattern.test(`${project.read("package.json")}${lock}`);
  const devVersion = /^(?:[\^~]|>=)?(\d+(\.\d+){0,2})/.exec(devEngines.packageManager?.version ?? "")?.[1];
  const version = declaredVersion ?? devVersion ?? /^[\^~]?(\d+(\.\d+){0,2})(\.x)*$/.exec(engines[name] ?? "")?.[1];
  const manager = (tool: string | undefined, frozenFlag: string, flags = "") => ({
    name,
    tool,
    lockFile,
    needsCompiler,
    note,
    install: `${name} install${isFrozen ? ` ${frozenFlag}` : ""}${flags}`,
  });
  if (name === "npm") return { ...manager(undefined, ""), install: isFrozen ? "npm ci" : "npm install" };
  if (name === "bun") return manager(`bun@${version ?? 1}`, "--frozen-lockfile");
  if (name === "pnpm") {
    // Version 10 builds only the native modules that the project lists, so one without a list was made with 9.
    const hasList = project.has("pnpm-workspace.yaml") || project.read("package.json")?.includes("BuiltDependencies");
    const format = /^lockfileVersion: '?(\d)/m.exec(lock)?.[1];
    // Version 11 writes a patch on one line, and its own version in a document before the project's.
    const isNew = /^---|^patchedDependencies:\s+\S+: \w{20}/m.test(lock);
    const major = isNew ? 11 : format === "5" ? 7 : format === "6" ? 8 : needsCompiler && !hasList ? 9 : 10;
    // With a range in devEngines, the lock file has the version.
    const locked = /packageManagerDependencies:.*?\spnpm:\s+specifier: [^\n]+\s+version: (\d+\.\d+\.\d+)/s.exec(
      lock.slice(0, 2000),
    )?.[1];
    return manager(`pnpm@${declaredVersion ?? locked ?? version ?? major}`, "--frozen-lockfile");
  }
  const format = Number(/^__metadata:\s+version: (\d+)/m.exec(lock)?.[1]);
  const yarn = version ?? (format >= 7 ? "4" : format >= 5 ? "3" : format ? "2" : "1");
  // The image has the newest patch of Node.js, which Yarn 1 would refuse if `engines` names another.
  return /^1\b/.test(yarn)
    ? manager(`yarn@${yarn}`, "--frozen-lockfile", " --ignore-engines")
    : manager(`@yarnpkg/cli-dist@${yarn}`, "--immutable");
}

export const managerLines = ({ tool }: Manager): Lines => [
  tool && `RUN npm install --global --force ${tool}`,
  tool?.startsWith("@yarnpkg") && "ENV YARN_NODE_LINKER=node-modules",
  tool?.startsWith("yarn") && "ENV YARN_IGNORE_ENGINES=true",
];

/** Returns the package.json files of the workspaces. */
export const membersOf = (project: Project, { workspaces }: PackageJson): string[] =>
  workspaces !== undefined || project.has("pnpm-workspace.yaml")
    ? project.paths.filter((path) => path.endsWith("/package.json"))
    : [];

const installScripts = ["preinstall", "install", "postinstall", "prepare"];

/** Installs the dependencies, copies the code, and runs its install scripts. `extra` is one more package. */
export function installLines(project: Project, manifest: PackageJson, manager: Manager, extra?: string): Lines {
  const members = membersOf(project, manifest);
  // Outside its monorepo, "*" would install a stranger's package of that name.
  const [sibling] =
    Object.entries({ ...manifest.dependencies, ...manifest.devDependencies }).find(
      ([, range]) => range.startsWith("workspace:") || (range === "*" && manager.lockFile === undefined),
    ) ?? [];
  if (sibling !== undefined && members.length === 0)
    throw new NothingToStartError(
      `the dependency ${sibling} seems to belong to a monorepo. Deploy the monorepo's root, with --start-command 'cd DIRECTORY && npm start'. If it is a published package, give it a version in package.json`,
    );
  const needsCode =
    project.has("binding.gyp") ||
    ["package.json", ...members].some((path) => /"(file|link|portal):/.test(project.read(path) ?? "")) ||
    members.some((path) => /"(preinstall|install|postinstall|prepare)"\s*:/.test(project.read(path) ?? ""));
  const inputs = [
    ...[
      "package.json",
      manager.lockFile ?? "",
      "pnpm-workspace.yaml",
      ".pnpmfile.cjs",
      "bunfig.toml",
      ".yarnrc",
    ].filter(project.has),
    ...["patches/", ".yarn/"].filter((directory) => project.paths.some((path) => path.startsWith(directory))),
    ...members,
  ];
  const own = needsCode ? [] : installScripts.filter((name) => manifest.scripts[name]);
  const run = runWithSecrets(project, "npmrc", "yarnrc");
  const add = manager.name === "npm" ? "npm install --no-save" : `${manager.name} add -D`;
  const names = argumentNames(project, project.read(".npmrc"), project.read(".yarnrc.yml"));
  // With NODE_ENV=production, the installation would leave out the tools that the build needs.
  const isForBuild = (name: string) => isPublicVariable(name) || name === "NODE_ENV";
  const publicNames = Object.keys(project.settings.variables ?? {}).filter(isPublicVariable);
  return [
    ...argLines(names.filter((name) => !isForBuild(name))),
    manager.needsCompiler && "ENV npm_config_nodedir=/usr/local",
    ...(needsCode ? ["COPY . ."] : copyLines(inputs)),
    own.length > 0 && "# The project's own install scripts need its code, so they run later.",
    own.length > 0 && `RUN npm pkg delete --force ${own.map((name) => `scripts.${name}`).join(" ")}`,
    `${run} ${manager.install}${extra ? ` && ${add} ${extra}` : ""} && mkdir -p node_modules`,
    !needsCode && "COPY . .",
    ...argLines([...names.filter(isForBuild), ...publicNames]),
    // Git hooks cannot be installed without a repository.
    ...own.map(
      (name) =>
        !/^(npx )?(husky|lefthook|simple-git-hooks|git |only-allow)[^&;]*$/.test(manifest.scripts[name] ?? "") &&
        `${run} ${manager.name} run ${name}`,
    ),
  ];
}
