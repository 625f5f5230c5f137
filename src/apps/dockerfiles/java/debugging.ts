/** Turns off what Spring Boot would show to visitors. The image's variables outrank the project's files. */
import { debugAliasComment, endpointsIn, noEndpoint, safeEndpoints } from "../../compose/source_code/exposures.ts";
import { variableOf } from "../../compose/source_code/java_tables.ts";
import { configFile } from "../recipe/java_files.ts";
import type { Lines, Project } from "../recipe/recipe.ts";
import { inFiles, settingOf } from "./application_config.ts";

type Config = ReadonlyMap<string, string>;

const consoleKey = "spring.h2.console.enabled";
const endpointsKey = "management.endpoints.web.exposure.include";

/** If the project takes the setting from a variable of its own, the owner can still set that variable. */
function overrideLines(config: Config, key: string, value: string): Lines {
  const variable = variableOf(key);
  const alias = /^\$\{([A-Z\d_]+)(?::[^}]*)?\}$/.exec(inFiles(config, key))?.[1];
  if (alias === undefined || alias === variable) return [`ENV ${variable}=${value}`];
  return [debugAliasComment(alias, variable), `ENV ${variable}='\${${alias}:${value}}'`];
}

/** The owner's variables are left out, because they can be removed without a build. */
const withoutVariables = (project: Project): Project => ({ ...project, settings: {} });

function keptEndpoints(project: Project, config: Config): string {
  const exposed = endpointsIn(settingOf(withoutVariables(project), config, endpointsKey) || "health");
  return safeEndpoints.filter((id) => exposed.includes(id) || exposed.includes("*")).join() || noEndpoint;
}

export function debuggingLines(project: Project, config: Config): Lines {
  // Any file counts, because the active profiles can change without a build.
  const mayExpose = project.paths.some((path) => configFile.test(path) && /exposure/i.test(project.read(path) ?? ""));
  return [
    ...overrideLines(config, consoleKey, "false"),
    ...overrideLines(config, "server.error.include-stacktrace", "never"),
    ...overrideLines(config, "spring.web.error.include-stacktrace", "never"),
    ...(mayExpose ? overrideLines(config, endpointsKey, keptEndpoints(project, config)) : []),
  ];
}

/**
 * Returns lines for the entrypoint. Spring Security's PathRequest.toH2Console() fails every request unless the
 * console's properties are a bean, which they are only while the console is on. Spring Boot 4 has moved both classes.
 */
export function consoleMatcherLines(project: Project, config: Config): Lines {
  if (!/^true$/i.test(settingOf(withoutVariables(project), config, consoleKey))) return [];
  const alias = /^\$\{([A-Z\d_]+)/.exec(inFiles(config, consoleKey))?.[1];
  const variable = variableOf(consoleKey);
  const search = (text: string) => `grep -rqsF --include=*.java --include=*.kt ${text} /app`;
  return [
    `if ! echo "$${variable}${alias ? ` $${alias}` : ""}" | grep -qiw true && ${search("toH2Console")}; then`,
    "  package=h2console.autoconfigure",
    `  ! ${search("boot.autoconfigure.security.servlet")} || package=autoconfigure.h2`,
    `  export SPRING_MAIN_SOURCES="org.springframework.boot.$package.H2ConsoleProperties\${SPRING_MAIN_SOURCES:+,$SPRING_MAIN_SOURCES}"`,
    "fi",
  ];
}
