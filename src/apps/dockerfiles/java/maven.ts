/** Reads the POMs of a project, and builds it with the image's Maven. */
import { posix } from "node:path";
import { DeployError } from "../../model/api/context.ts";
import type { Project } from "../recipe/recipe.ts";
import { type BuildTool, buildJvmOptions, javaNumberIn } from "./build_tool.ts";

const elementPattern = (name: string) => new RegExp(`<${name}(?:\\s[^<>]*)?(?<!/)>(.*?)(?:</${name}\\s*>|$)`, "gs");
const contentsOf = (xml: string, name: string): string[] =>
  [...xml.matchAll(elementPattern(name))].map(([, content = ""]) => content.trim());

/** Returns the POM and those of its modules, without comments, CDATA and the profiles that the build does not use. */
function readPoms(project: Project, path: string, profile: string | undefined, seen = new Set<string>()): string[] {
  const text = seen.has(path) ? undefined : project.read(path);
  if (text === undefined) return [];
  seen.add(path);
  const plain = text.replace(/<!--.*?(?:-->|$)|<!\[CDATA\[(.*?)(?:\]\]>|$)/gs, (_, data = "") =>
    data.replaceAll("<", "&lt;"),
  );
  if (!/<project[\s>]/.test(plain) || !/<\/project\s*>/.test(plain))
    throw new DeployError(`${path} has no complete <project> element. Correct the file`);
  const isActive = (one: string) =>
    profile === undefined ? contentsOf(one, "activeByDefault")[0] === "true" : contentsOf(one, "id")[0] === profile;
  const profiles = contentsOf(plain, "profiles").flatMap((all) => contentsOf(all, "profile"));
  const pom = [plain.replace(elementPattern("profiles"), ""), ...profiles.filter(isActive)].join("\n");
  const modules = contentsOf(pom, "module").map((name) => posix.join(path, "..", name, "pom.xml"));
  return [pom, ...modules.flatMap((module) => readPoms(project, module, profile, seen))];
}

/** These plugins need Docker or the Git repository, or only check or document the code. */
const skipped = ["maven.gitcommitid", "maven.buildNumber", "docker", "dockerfile", "jib", "spring-boot.build-image"]
  .concat("spotless.check", "spring-javaformat", "checkstyle", "maven.javadoc")
  .map((name) => `-D${name}.skip`);

export function mavenOf(project: Project): BuildTool {
  // Without that profile, Vaadin and JHipster package their development mode.
  const root = project.read("pom.xml") ?? "";
  const profile = /com\.vaadin|jhipster/.test(root) ? /<id>(prod|production)<\/id>/.exec(root)?.[1] : undefined;
  const poms = readPoms(project, "pom.xml", profile);
  const text = poms.join("\n");
  /** A module's properties replace the root's, and a profile's replace its POM's. */
  const resolve = (pom: string, value = "", depth = 0): string => {
    const name = /^\$\{([\w.-]+)\}$/.exec(value)?.[1];
    if (name === undefined || depth > 8) return value;
    return resolve(pom, contentsOf(contentsOf(`${poms[0]}${pom}`, "properties").join(), name).at(-1), depth + 1);
  };
  const levelsOf = (option: string) =>
    poms.flatMap((pom) => {
      const compilers = contentsOf(pom, "plugin").filter((one) => />\s*(maven-compiler|kotlin-maven)-plugin/.test(one));
      const values = [`\${maven.compiler.${option}}`, ...contentsOf(compilers.join(), option)];
      return values.flatMap((value) => javaNumberIn(resolve(pom, value)));
    });
  const versionOf = (name: string) => {
    const artifact = new RegExp(`<artifactId>[^<]*${name}\\s*</`);
    const blocks = ["parent", "dependency", "plugin", "path"].flatMap((kind) => contentsOf(text, kind));
    const [version] = blocks.flatMap((block) => (artifact.test(block) ? contentsOf(block, "version") : []));
    return resolve(text, version ?? `\${${name}.version}`);
  };
  const settings = ["settings.xml", ".mvn/settings.xml"].find(project.has);
  const command = [
    // A project's own options may choose another collector.
    `MAVEN_OPTS="${buildJvmOptions}${project.has(".mvn/jvm.config") ? "" : " -XX:+UseSerialGC"} $MAVEN_OPTS"`,
    `mvn -B -ntp${settings ? ` -s ${settings}` : ""}${profile ? ` -P${profile}` : ""} clean package`,
    // One module may depend on another's compiled tests.
    `${text.includes("test-jar") ? "-DskipTests" : "-Dmaven.test.skip"} -Dquarkus.container-image.build=false`,
    skipped.join(" "),
  ];
  return {
    name: "Maven",
    text,
    versionOf,
    hasStartScript: false,
    newestJava: Number.POSITIVE_INFINITY,
    javaVersions: [
      ...["release", "source", "target", "jvmTarget"].flatMap(levelsOf),
      ...poms.flatMap((pom) => javaNumberIn(resolve(pom, `\${java.version}`))),
    ],
    // The compiler of Java 8 has no --release.
    oldestJava: levelsOf("release").length > 0 ? 11 : 8,
    steps: (java) => ({
      stages: [`FROM maven:3.9-eclipse-temurin-${java} AS build`],
      run: [["RUN --mount=type=cache,target=/root/.m2/repository,sharing=locked", ...command].join(" \\\n    ")],
    }),
  };
}
