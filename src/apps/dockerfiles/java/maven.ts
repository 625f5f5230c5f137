/** Reads the POMs of a project, and builds it with the image's Maven. */
import { posix } from "node:path";
import { describeError } from "../../../env/log.ts";
import { childElements, elementsNamed, parseXmlRoot, type XmlElement } from "../../../lib/xml/elements.ts";
import { DeployError } from "../../model/api/context.ts";
import type { Project } from "../recipe/recipe.ts";
import { type BuildTool, buildJvmOptions, javaNumberIn } from "./build_tool.ts";

/** A POM's elements without its profiles, followed by the profiles that the build uses. */
type Pom = readonly XmlElement[];

const allNamed = (elements: readonly XmlElement[], name: string): XmlElement[] =>
  elements.flatMap((element) => (element.name === name ? element : elementsNamed(element, name)));

const textsNamed = (elements: readonly XmlElement[], name: string): string[] =>
  allNamed(elements, name).map(({ text }) => text.trim());

/** Writes an element without its comments and attributes, for the recipe's searches. */
function plainText(element: XmlElement): string {
  const children = childElements(element);
  const content = children.length === 0 ? element.text : children.map(plainText).join("\n");
  return `<${element.name}>${content}</${element.name}>`;
}

function parseProject(path: string, text: string): XmlElement {
  let root: XmlElement;
  try {
    root = parseXmlRoot(text);
  } catch (error) {
    throw new DeployError(`${path} is not valid XML. Correct the file: ${describeError(error).split("\n")[0]}`);
  }
  if (root.name !== "project") throw new DeployError(`${path} has no <project> element. Correct the file`);
  return root;
}

/** Returns the POM and those of its modules. */
function readPoms(project: Project, path: string, profile: string | undefined, seen = new Set<string>()): Pom[] {
  const text = seen.has(path) ? undefined : project.read(path);
  if (text === undefined) return [];
  seen.add(path);
  const elements = childElements(parseProject(path, text));
  const isActive = (one: XmlElement) =>
    profile === undefined ? textsNamed([one], "activeByDefault")[0] === "true" : textsNamed([one], "id")[0] === profile;
  const profiles = elements.filter(({ name }) => name === "profiles").flatMap(childElements);
  const pom = [...elements.filter(({ name }) => name !== "profiles"), ...profiles.filter(isActive)];
  const modules = textsNamed(pom, "module").map((name) => posix.join(path, "..", name, "pom.xml"));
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
  const all = poms.flat();
  const text = all.map(plainText).join("\n");
  /** A module's properties replace the root's, and a profile's replace its POM's. */
  const resolve = (pom: Pom, value = "", depth = 0): string => {
    const name = /^\$\{([\w.-]+)\}$/.exec(value)?.[1];
    if (name === undefined || depth > 8) return value;
    const properties = allNamed([...(poms[0] ?? []), ...pom], "properties");
    return resolve(pom, textsNamed(properties, name).at(-1), depth + 1);
  };
  const hasArtifact = (element: XmlElement, pattern: RegExp) =>
    textsNamed([element], "artifactId").some((id) => pattern.test(id));
  const levelsOf = (option: string) =>
    poms.flatMap((pom) => {
      const compilers = allNamed(pom, "plugin").filter((one) =>
        hasArtifact(one, /^(maven-compiler|kotlin-maven)-plugin/),
      );
      const values = [`\${maven.compiler.${option}}`, ...textsNamed(compilers, option)];
      return values.flatMap((value) => javaNumberIn(resolve(pom, value)));
    });
  const versionOf = (name: string) => {
    const blocks = ["parent", "dependency", "plugin", "path"].flatMap((kind) => allNamed(all, kind));
    const [version] = textsNamed(
      blocks.filter((block) => hasArtifact(block, new RegExp(`${name}$`))),
      "version",
    );
    return resolve(all, version ?? `\${${name}.version}`);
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
