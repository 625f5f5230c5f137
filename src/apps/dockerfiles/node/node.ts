/** Builds a project with a package.json, and runs it or serves what it has built. */

import { posix } from "node:path";
import intersects from "semver/ranges/intersects.js";
import validRange from "semver/ranges/valid.js";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { isDevelopmentServer, programsOf } from "../../compose/source_code/development_server.ts";
import { DeployError } from "../../model/api/context.ts";
import {
  aptCommand,
  aptInstall,
  chooseStart,
  fixedPortIn,
  howToStart,
  isPlainPath,
  NothingToStartError,
  ownedDirectories,
  type Project,
  type Recipe,
  runWithSecrets,
  type Start,
} from "../recipe/recipe.ts";
import { chooseVersion, type Requirement, toolVersions, versionAdviceOf, versionFile } from "../recipe/versions.ts";
import {
  installLines,
  managerLines,
  managerOf,
  membersOf,
  type PackageJson,
  readPackageJson,
} from "./node_packages.ts";
import { serverFilesOf, siteStage } from "./static_site.ts";

/** What a framework's build leaves: a server to start, or a directory to serve. */
interface Framework {
  readonly name: string;
  readonly command?: string;
  readonly site?: string;
  readonly isSinglePage?: boolean;
  /** True if no start script can serve the result. */
  readonly isOnlyStatic?: boolean;
  /** The path under which the site expects to be served. */
  readonly base?: string | undefined;
  readonly extraPackage?: string;
  readonly buildEnvironment?: string;
  readonly environment?: string;
}

/** Node.js has its own CA certificates, but the programs that some packages bring use the system's. */
const certificateLine = `RUN test -e /etc/ssl/certs/ca-certificates.crt || (${aptCommand(["ca-certificates"])})`;

/** The start scripts that no release has run. Apps that run any other one keep it, so this must not grow. */
const neverRun =
  /^(\w+=\S+ |npx )*(vite( --.*)?$|(vite|vitepress|astro|next|nux[ti]|gatsby) dev|(vite|astro) preview|(vite|ng|webpack|vue-cli-service) serve|(expo|react-scripts|docusaurus) start|\S*eleventy .*--serve|live-server|webpack-dev-server)/;

export function nodeRecipe(project: Project, isChosen: boolean): Recipe {
  const manifest = readPackageJson(project);
  const { scripts } = manifest;
  const manager = managerOf(project, manifest);
  const { version, versionAdvice } = nodeVersion(project, manifest);
  const uses = (name: string) => Object.hasOwn({ ...manifest.dependencies, ...manifest.devDependencies }, name);
  const framework = frameworkOf(project, manifest, uses);
  const scriptName = uses("@nestjs/core") && scripts["start:prod"] ? "start:prod" : "start";
  const ignoresStartScript = !runsScript(project, scripts, scriptName, framework);
  // npm refuses to run in a project whose devEngines name another manager.
  const script = `${manifest.devEngines.packageManager ? manager.name : "npm"} run ${scriptName}`;
  const givenCommand = project.givenCommand ?? (ignoresStartScript ? undefined : script);
  const guesses = guessStarts(
    project,
    manifest,
    framework,
    manager.name === "bun" ? "bun" : uses("tsx") ? "tsx" : "node",
  );
  const chosen = chooseStart({ ...project, givenCommand }, guesses);
  const start = chosen && { ...chosen, command: withoutPackageManager(chosen.command, scripts) };

  const buildScript = ["heroku-postbuild", "build"].find((name) => scripts[name]);
  const needsTsc = !buildScript && uses("typescript") && /\b(dist|build)\//.test(start?.command ?? "");
  const run = runWithSecrets(project, "npmrc", "yarnrc");
  // Earlier images are on a Debian release whose packages are no longer served.
  const certificates = Number(version) >= 18 && certificateLine;
  const buildLines = [
    `FROM node:${version}${manager.needsCompiler ? "" : "-slim"} AS build`,
    certificates,
    ...managerLines(manager),
    "WORKDIR /app",
    ...installLines(project, manifest, manager, framework?.extraPackage),
    uses("prisma") && project.has("prisma/schema.prisma") && "RUN node_modules/.bin/prisma generate",
    Number(version) > 16 &&
      oldWebpack.test(project.read("package.json") ?? "") &&
      "ENV NODE_OPTIONS=--openssl-legacy-provider",
    framework?.buildEnvironment && `ENV ${framework.buildEnvironment}`,
    buildScript && `${run} ${manager.name} run ${buildScript}`,
    needsTsc && "RUN node_modules/.bin/tsc",
  ];
  const title = `Node.js ${version} with ${manager.name}${framework ? ` and ${framework.name}` : ""}`;
  const detected = { title, version, versionAdvice, ignoresStartScript };
  const { site, isSinglePage = false, base } = framework ?? {};
  if (start === undefined && site !== undefined && buildScript !== undefined) {
    const [server] = serverFilesOf(project);
    if (server !== undefined && !isChosen)
      throw new DeployError(
        `the build makes a site, but ${server} suggests a server too, which no start script runs. ${howToStart}. To serve only the site, choose package.json with -f`,
      );
    if (!isPlainPath(site) || posix.join(site, "/") === "./")
      throw new DeployError(
        `the build's output directory ${JSON.stringify(site)} cannot be served. Use one such as dist`,
      );
    return {
      ...detected,
      notes: [manager.note],
      ...siteStage(project, { directory: site, isSinglePage, base }, buildLines),
    };
  }
  const [member] = membersOf(project, manifest).filter((path) => /"start"\s*:/.test(project.read(path) ?? ""));
  if (start === undefined && member !== undefined)
    throw new NothingToStartError(
      `package.json has workspaces, but no start script. Choose the app, as in --start-command 'cd ${posix.dirname(member)} && npm start'`,
    );
  if (start === undefined)
    throw new NothingToStartError(
      framework === undefined || buildScript !== undefined
        ? `package.json has no start script that runs a production server. Add one. ${howToStart.replace("Give", "Or give")}`
        : `package.json has no build script, which ${framework.name} needs. Add one`,
    );
  const lines = [
    ...buildLines,
    "",
    "# The dependencies get a layer of their own, which a change of the code leaves alone.",
    "FROM build AS code",
    "RUN rm -rf node_modules",
    "",
    `FROM node:${version}-slim`,
    certificates,
    ...managerLines(manager),
    manager.name !== "bun" && /(^| )bun /.test(start.command) && "RUN npm install --global bun@1",
    aptInstall(uses("prisma") ? ["openssl"] : []),
    ownedDirectories(project, "node"),
    "WORKDIR /app",
    "COPY --from=build --chown=node:node /app/node_modules node_modules",
    "COPY --from=code --chown=node:node /app .",
    `ENV NODE_ENV=production HOST=0.0.0.0 PATH=/app/node_modules/.bin:$PATH ${framework?.environment ?? ""}`.trim(),
  ];
  const sourceOf = (path: string) => path.replace(/^(?:dist|build)\/(.*)\.js$/, "src/$1.ts");
  const entry = start.command.split(" ").map((word) => project.read(sourceOf(posix.normalize(word))));
  const unbuilt = project.paths.find(
    (path) => /^(client|frontend|web)\/package\.json$/.test(path) && /"build"\s*:/.test(project.read(path) ?? ""),
  );
  const notes = [
    manager.note,
    buildScript === undefined &&
      unbuilt !== undefined &&
      noteOf`UnbuiltFrontEnd: ${unbuilt} is not built. If the app serves it, add a build script to package.json: cd ${posix.dirname(unbuilt)} && npm install && npm run build`,
  ];
  const port = fixedPortIn([start.command, ...entry]) ?? 3000;
  const expandedCommand = withScripts(start.command, scripts);
  return { ...detected, start, expandedCommand, port, lines, notes, user: "node" };
}

/** A start script is left out if the framework's build can take its place, and it runs no server of the project's. */
function runsScript({ earlier }: Project, scripts: PackageJson["scripts"], name: string, framework?: Framework) {
  const script = scripts[name];
  if (!script || neverRun.test(script) || framework?.isOnlyStatic) return false;
  if ((earlier && !earlier.ignoresStartScript) || framework === undefined || !scripts.build) return true;
  const command = withScripts(script, scripts);
  const isServer = (program: string) =>
    /^(\S+\.([cm]?[jt]s|py)|nodemon|tsx|ts-node\S*|bun|deno|pm2\S*|\S*server?)( |$)/.test(program);
  if (/\bnode /.test(command) || programsOf(command).some(isServer)) return true;
  return framework.site === undefined && !isDevelopmentServer(command);
}

/** Replaces each script that the command runs with its text, once. */
function withScripts(command: string, scripts: PackageJson["scripts"], seen = new Set<string>()): string {
  const expand = (call: string, name: string) => {
    if (!Object.hasOwn(scripts, name)) return call;
    return seen.has(name) || seen.size > 50 ? "" : withScripts(scripts[name] ?? "", scripts, seen.add(name));
  };
  return command
    .replace(/\b(?:run-[ps]|npm-run-all)( [^&|;]*)/g, (_, names: string) => names.replace(/ (?!-)/g, " & npm run "))
    .replace(/\b(?:(?:npm|pnpm|yarn|bun)(?: run)? |npm:)([\w:-]+)/g, expand);
}

/** Such a webpack hashes with MD4, which Node.js 17 and later has only in OpenSSL's provider `legacy`. */
const oldWebpack = /"(react-scripts|@vue\/cli-service|webpack)": *"[~^]?[1-4]\.|"@angular\/cli": *"[~^]?(\d|1[0-2])\./;

const ltsVersions = { gallium: "16", hydrogen: "18", iron: "20", jod: "22", krypton: "24" };

export function nodeVersion(project: Project, { engines, volta, devEngines: { runtime } }: PackageJson) {
  const majorOf = ([source, text]: Requirement): Requirement => [
    source,
    Object.entries(ltsVersions).find(([name]) => text?.toLowerCase() === `lts/${name}`)?.[1] ??
      text?.replace(/^(lts(\/\*)?|node|latest|stable|current)$/, ""),
  ];
  const requirements: Requirement[] = [
    ...[".nvmrc", ".node-version"].map((path) => versionFile(project, path)),
    ...toolVersions(project, "nodejs|node"),
    ["volta.node in package.json", volta.node],
    ["engines.node in package.json", engines.node],
  ];
  // devEngines only orders the candidates, because deployed apps keep a version that was chosen without it.
  const fits = (one: string) =>
    runtime?.name === "node" && validRange(runtime.version) && intersects(runtime.version, one);
  const usual = ["24", "22", "26", "20", "18", "16"];
  const version = chooseVersion(project, [...usual.filter(fits), ...usual], requirements.map(majorOf));
  return { version, versionAdvice: versionAdviceOf("Node.js", version, requirements.map(majorOf), ".nvmrc") };
}

function frameworkOf(project: Project, manifest: PackageJson, uses: (name: string) => boolean): Framework | undefined {
  const configOf = (tool: string) =>
    ["js", "mjs", "cjs", "ts", "mts"]
      .map((extension) => project.read(`${tool}.config.${extension}`) ?? project.read(`.${tool}.${extension}`) ?? "")
      .join("\n")
      .replace(/^[ \t]*(\/\/|\/?\*).*/gm, "");
  const option = (tool: string, key: string) => new RegExp(`\\b${key}: *["'\`]([^"'\`]+)`).exec(configOf(tool))?.[1];
  if (uses("next"))
    return option("next", "output") === "export"
      ? { name: "Next.js", site: option("next", "distDir") ?? "out", isOnlyStatic: true }
      : { name: "Next.js", command: "next start" };
  if (uses("nuxt"))
    return /\bgenerate\b/.test(manifest.scripts.build ?? "")
      ? { name: "Nuxt", site: ".output/public" }
      : { name: "Nuxt", command: "node .output/server/index.mjs" };
  if (uses("@sveltejs/kit")) {
    const adapter = /@sveltejs\/adapter-(\w+)/.exec(configOf("svelte") + configOf("vite"))?.[1];
    if (adapter === "static")
      return {
        name: "SvelteKit",
        site: option("svelte", "pages") ?? "build",
        isSinglePage: option("svelte", "fallback") === "index.html",
      };
    const server = { name: "SvelteKit", command: "node build", environment: "PROTOCOL_HEADER=x-forwarded-proto" };
    const kit = /\d+/.exec({ ...manifest.dependencies, ...manifest.devDependencies }["@sveltejs/kit"] ?? "")?.[0];
    const extraPackage = `@sveltejs/adapter-node@${kit === "1" ? 1 : kit === "2" ? 5 : "latest"}`;
    // This variable is the only way to make adapter-auto choose adapter-node.
    if (adapter === "auto") return { ...server, extraPackage, buildEnvironment: "GCP_BUILDPACKS=1" };
    return adapter === undefined || adapter === "node" ? server : refuseAdapter(adapter, "@sveltejs/adapter-node");
  }
  if (uses("astro")) {
    const adapter = /@astrojs\/(node|vercel|netlify|cloudflare)/.exec(configOf("astro"))?.[1];
    if (adapter === undefined)
      return { name: "Astro", site: option("astro", "outDir") ?? "dist", base: option("astro", "base") };
    return adapter === "node"
      ? { name: "Astro", command: "node dist/server/entry.mjs" }
      : refuseAdapter(adapter, "@astrojs/node");
  }
  if (uses("@docusaurus/core")) return { name: "Docusaurus", site: "build" };
  if (uses("@11ty/eleventy")) {
    const flag = /--output[= ]([\w./-]+)/.exec(manifest.scripts.build ?? "")?.[1];
    const call = /setOutputDirectory\(["']([^"']+)/.exec(configOf("eleventy"))?.[1];
    return { name: "Eleventy", site: flag ?? call ?? option("eleventy", "output") ?? "_site" };
  }
  if (uses("gatsby")) return { name: "Gatsby", site: "public" };
  const singlePage = (name: string, site: string) => ({ name, site, isSinglePage: true });
  if (/\bssr: *false/.test(configOf("react-router")))
    return { ...singlePage("React Router", "build/client"), isOnlyStatic: true };
  if (uses("expo")) return singlePage("Expo", "dist");
  if (uses("react-scripts")) {
    const { variables, buildArgs } = project.settings;
    const homepage = variables?.PUBLIC_URL ?? buildArgs?.PUBLIC_URL ?? manifest.homepage;
    return { ...singlePage("Create React App", "build"), base: homepage.replace(/^https?:\/\/[^/]+/, "") };
  }
  if (uses("@vue/cli-service")) return singlePage("Vue CLI", "dist");
  if (uses("@angular/core")) {
    const text = project.read("angular.json") ?? "";
    const output = /"outputPath": *"([^"]+)/.exec(text)?.[1] ?? `dist/${/"projects": *\{\s*"([^"]+)/.exec(text)?.[1]}`;
    return singlePage("Angular", text.includes(':application"') ? `${output}/browser` : output);
  }
  const root = project.has("index.html") ? "." : /\broot:.*?["'](?:\.\/)?([\w-]+)/.exec(configOf("vite"))?.[1];
  if (!uses("vite") || root === undefined || !project.has(posix.join(root, "index.html"))) return undefined;
  return { ...singlePage("Vite", posix.join(root, option("vite", "outDir") ?? "dist")), base: option("vite", "base") };
}

function refuseAdapter(adapter: string, replacement: string): never {
  throw new DeployError(
    `the project's adapter builds for ${adapter}, not for a server of your own. Use ${replacement}`,
  );
}

function guessStarts(
  project: Project,
  manifest: PackageJson,
  framework: Framework | undefined,
  runner: string,
): Start[] {
  if (framework?.command !== undefined)
    return manifest.scripts.build ? [{ basis: framework.name, command: framework.command }] : [];
  const usual = ["", "src/"].flatMap((directory) =>
    ["server", "index", "app", "main"].flatMap((name) =>
      ["js", "mjs", "cjs", "ts"].map((type) => `${directory}${name}.${type}`),
    ),
  );
  const declared = [manifest.main, manifest.module].filter(isPlainPath).map((path) => posix.normalize(path));
  const isBuilt = (path: string) => declared.includes(path) && /^(dist|build|lib)\//.test(path);
  // Beside an index.html, most scripts are for the browser.
  const isFrontEnd = framework !== undefined || project.has("index.html");
  const serves = (path: string) => !isFrontEnd || /\.listen\(|\bserve\(/.test(project.read(path) ?? "");
  return [...declared, ...usual]
    .filter((path) => (project.has(path) || isBuilt(path)) && serves(path))
    .map((basis) => ({ basis, command: `${runner} ${basis}` }));
}

/** Replaces "npm start" with the script's command, because npm reports a stop as a failure. */
function withoutPackageManager(command: string, scripts: PackageJson["scripts"], depth = 0): string {
  const name = /^(?:npm|pnpm|yarn|bun)(?: run)? ([\w:-]+)$/.exec(command.trim())?.[1] ?? "";
  const script = Object.hasOwn(scripts, name) ? scripts[name] : undefined;
  if (!script || depth > 5 || script.includes("npm_")) return command;
  const before = scripts[`pre${name}`];
  return `${before ? `${before} && ` : ""}${withoutPackageManager(script, scripts, depth + 1)}`;
}
