/** Builds the main packages of a Go module, and keeps the project's other files beside them. */
import { posix } from "node:path";
import { DeployError } from "../model/api/context.ts";
import {
  addUser,
  argLines,
  argumentNames,
  chooseStart,
  copyLines,
  fixedPortIn,
  howToStart,
  isPlainPath,
  legacyTimeZones,
  NothingToStartError,
  ownedDirectories,
  type Project,
  type Recipe,
  runWithSecrets,
} from "./recipe/recipe.ts";
import { chooseVersion, versionAdviceOf } from "./recipe/versions.ts";

/** Code or a command that appends a query to a URL, such as `url + "?sslmode=disable"`. */
const appendedQuery = /(\+=?\s*"|%[sv]|DATABASE_URL\}?"?)\?\w+=/;

/**
 * lib/pq requires TLS unless told otherwise, and the database of `--with` has none. PGSSLMODE would also turn TLS off
 * for the app's other databases, so the URL says it. An app that was deployed without that keeps its URL, because it
 * may append a query in a file that is not read here.
 */
function disablesPostgresTls({ earlier, paths, read, procfile, settings }: Project): boolean {
  if (earlier !== undefined && !earlier.disablesPostgresTls) return false;
  const code = paths.filter((path) => /(?<!_test)\.go$/.test(path)).map((path) => read(path) ?? "");
  const texts = [...code, ...procfile.values(), settings.startCommand ?? "", settings.releaseCommand ?? ""];
  return !texts.some((text) => text.includes("DATABASE_URL") && appendedQuery.test(text));
}

export function goRecipe(project: Project): Recipe {
  const goMod = project.read("go.mod") ?? "";
  const module = /^module\s+"?([^\s"]+)/m.exec(goMod)?.[1] ?? "";
  const moduleName = posix.basename(module.replace(/\/v\d+$/, ""));
  const minor = Number((/^toolchain\s+go1\.(\d+)/m.exec(goMod) ?? /^go\s+1\.(\d+)/m.exec(goMod))?.[1]);
  // Both lines are minimums, and only the latest two series get security fixes.
  const requirements = [["go.mod", `>=1.${minor || 0}`]] as const;
  const version = chooseVersion(project, ["1.26"], requirements);
  const file = "go.mod, or an earlier one in a Dockerfile of your own";
  const versionAdvice = versionAdviceOf("Go", version, requirements, file);

  const mainFiles = project.paths.filter((path) => {
    const text = (/(?<!_test)\.go$/.test(path) && isPlainPath(path) && project.read(path)) || "";
    return /^package main\b/m.test(text) && !/^\/\/go:build (ignore|tools|mage)\b/m.test(text);
  });
  const packages = [...new Set(mainFiles.map((path) => posix.dirname(path)))];
  if (packages.length === 0)
    throw new NothingToStartError(
      "go.mod has no main package beside it or under cmd/. Move it there, or add a Dockerfile",
    );
  const nameOf = (directory: string) => (directory === "." ? moduleName : posix.basename(directory));
  const usual = [".", "cmd/server", "cmd/web", "cmd/api", "cmd/app", `cmd/${moduleName}`];
  const likely = packages.length === 1 || packages.includes(".") ? [packages.includes(".") ? "." : packages[0]] : usual;
  const guesses = packages
    .map((basis) => ({ basis, command: `bin/${nameOf(basis)}` }))
    .filter(({ basis }) => likely.includes(basis) || basis === project.earlier?.start?.basis);
  const start = chooseStart(project, guesses);
  if (start === undefined || (start === guesses[0] && guesses.length > 1))
    throw new DeployError(
      `any of ${packages.map((one) => `bin/${nameOf(one)}`).join(", ")} could be the web server. ${howToStart}`,
    );
  if (/^go run\b/.test(start.command))
    throw new DeployError(`the image has no compiler for "go run". Start bin/${nameOf(packages[0] ?? ".")} instead`);

  const needsCode = /=>\s*\./.test(goMod) || project.has("vendor/modules.txt") || project.has("go.work");
  const run = runWithSecrets(project, "netrc");
  const targets = packages.map((directory) => (directory === "." ? "." : `./${directory}`)).join(" ");
  const lines = [
    `FROM golang:${version}${Number(version.slice(2)) >= 24 ? "-trixie" : ""} AS build`,
    "ENV GOTOOLCHAIN=auto",
    "WORKDIR /app",
    ...argLines(argumentNames(project)),
    ...(needsCode ? [] : [...copyLines(["go.mod", "go.sum"].filter(project.has)), `${run} go mod download`]),
    "COPY . .",
    `${run} --mount=type=cache,target=/root/.cache/go-build go build -trimpath -o bin/ ${targets}`,
    "",
    "FROM debian:trixie-slim",
    "COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/",
    legacyTimeZones,
    addUser,
    ownedDirectories(project, "app"),
    "WORKDIR /app",
    "COPY --from=build --chown=app:app /app .",
    "ENV PATH=/app/bin:$PATH",
  ];
  const started = mainFiles.filter((path) => posix.dirname(path) === (start.basis ?? packages[0]));
  const port = fixedPortIn([start.command, started.map(project.read).join("\n")]) ?? 8080;
  return {
    title: `Go ${version}`,
    version,
    versionAdvice,
    start,
    port,
    lines,
    user: "app",
    disablesPostgresTls: disablesPostgresTls(project),
  };
}
