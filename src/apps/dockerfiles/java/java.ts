/** Builds a Maven or Gradle project, and runs the program that the build leaves. See DESIGN.md. */
import { variableOf } from "../../compose/source_code/java_tables.ts";
import { DeployError } from "../../model/api/context.ts";
import {
  argLines,
  argumentNames,
  chooseStart,
  fixedPortIn,
  howToStart,
  NothingToStartError,
  ownedDirectories,
  type Project,
  type Recipe,
} from "../recipe/recipe.ts";
import { applicationConfig, configNotes } from "./application_config.ts";
import { assetsOf } from "./assets.ts";
import { buildHeapArgument } from "./build_tool.ts";
import { consoleMatcherLines, debuggingLines } from "./debugging.ts";
import { gradleOf } from "./gradle.ts";
import { javaVersion } from "./java_version.ts";
import { mavenOf } from "./maven.ts";
import { schemaOf } from "./schema.ts";
import { entrypoint, linkProgram } from "./scripts.ts";

/** The first whose group is in the build files applies. The last column makes it trust the proxy's headers. */
const frameworks = [
  ["io.quarkus", "Quarkus", "quarkus", "QUARKUS_HTTP_PORT", "quarkus.http.proxy.proxy-address-forwarding=true"],
  ["org.springframework.boot", "Spring Boot", "spring", "SERVER_PORT", "server.forward-headers-strategy=native"],
  ["io.micronaut", "Micronaut", "jdbc", "MICRONAUT_SERVER_PORT", ""],
] as const;

/** Each basis is the link that the command needs. */
const jarStart = { basis: "app.jar", command: "java $JAVA_OPTS -jar app.jar" };
const scriptStart = { basis: "start-app", command: "./start-app" };

export function javaRecipe(project: Project): Recipe {
  const tool = project.has("pom.xml") ? mavenOf(project) : gradleOf(project);
  const [, title, framework = "jdbc", portVariable, proxySetting = ""] =
    frameworks.find(([group]) => tool.text.includes(group)) ?? [];
  const { version, versionAdvice } = javaVersion(project, tool);
  const start = chooseStart(project, [tool.hasStartScript && framework === "jdbc" ? scriptStart : jarStart]);
  if (
    start === undefined ||
    (start.basis && !title && /<packaging>\s*war\s*</.test(tool.text) && !/mainClass/.test(tool.text))
  )
    throw new NothingToStartError(
      `pom.xml builds a war, which needs a server such as Tomcat. Add a Dockerfile on the image tomcat. If the build brings a server: ${howToStart}`,
    );
  if (/^(sh |\.\/)?(mvn|gradle)w?\s/.test(start.command))
    throw new DeployError(
      `the image has no ${tool.name} for "${start.command}". Remove that command, so that Wherry starts what the build makes`,
    );
  const commands = [start.command, ...project.procfile.values(), project.settings.releaseCommand].join("\n");
  const words = commands.split(/\s+/).map((word) => word.replace(/^(\.|\/app)\//, ""));
  const link = [jarStart, scriptStart].find(({ basis }) => words.includes(basis));
  const config = applicationConfig(project, framework === "quarkus");
  const schema = schemaOf(project, config, tool.text, framework);
  const [proxyKey = "", proxyValue] = proxySetting.split("=");
  const { stages, run } = tool.steps(Number(version), framework);
  const settingsXml = ["settings.xml", ".mvn/settings.xml"].map((path) => project.read(path)?.replaceAll("{env.", "{"));
  const assets = assetsOf(project, tool.text);
  const lines = [
    ...assets.stage,
    ...stages,
    link && linkProgram(link.basis),
    "WORKDIR /app",
    buildHeapArgument,
    ...argLines(argumentNames(project, ...settingsXml).filter((name) => name !== "BUILD_HEAP")),
    ...assets.copy,
    ...run,
    link && "RUN sh /tmp/find-program",
    "# The build's own files can have credentials.",
    "RUN rm -rf settings.xml *[_-]settings.xml .mvn .m2 && find . \\",
    '    \\( -name gradle.properties -o -name "*.gradle" -o -name "*.gradle.kts" -o -name node_modules \\) -prune -exec rm -rf {} +',
    "",
    `FROM eclipse-temurin:${version}-jre`,
    // Ubuntu has a user with that ID since 24.04.
    "RUN useradd --uid 1000 --non-unique --create-home app",
    ownedDirectories(project, "app"),
    ...entrypoint(Number(version), portVariable, framework === "spring" ? consoleMatcherLines(project, config) : []),
    "WORKDIR /app",
    "COPY --from=build --chown=app:app /app .",
    proxyKey !== "" && !config.has(proxyKey) && `ENV ${variableOf(proxyKey)}=${proxyValue}`,
    framework === "spring" && "ENV SPRING_DOCKER_COMPOSE_ENABLED=false",
    ...(framework === "spring" ? debuggingLines(project, config) : []),
    ...schema.lines,
  ];
  const ownPort = portVariable ? `port=${project.settings.variables?.[portVariable]}` : mainSources(project);
  return {
    title: `Java ${version} with ${tool.name}${title ? ` and ${title}` : ""}`,
    port: fixedPortIn([start.command, ownPort]) ?? (tool.text.includes("com.sparkjava") ? 4567 : 8080),
    notes: [...schema.notes, ...configNotes(project, config, tool.text), assets.note ?? false],
    version,
    versionAdvice,
    start,
    lines,
    framework,
    user: "app",
  };
}

/** Returns the classes that start a server, and the configuration, with each way to name a port as "port=". */
function mainSources({ paths, read }: Project): string {
  const texts = paths.flatMap((path) => {
    const text = (path.includes("src/main/") && read(path)) || "";
    return path.includes("/resources/application.") || /\b(void|fun) main\b|Verticle\b/.test(text) ? text : [];
  });
  return texts
    .join("\n")
    .replace(/^\s*(\/\/|\/?\*|#).*/gm, "")
    .replace(/(start|SocketAddress|Server|port|Listener)\(("[^"\n]*", *)?(?=\d)|\bport\s*=\s*(?=\d)/gi, " port=")
    .replace(/getOrDefault\("PORT"|\$\{\?PORT/g, "$$PORT");
}
