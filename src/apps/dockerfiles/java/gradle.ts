/** Reads the scripts of a Gradle build, and runs its wrapper or the image's Gradle. */
import type { Framework } from "../../compose/source_code/generated_dockerfile.ts";
import { type Project, writeFile } from "../recipe/recipe.ts";
import { type BuildTool, buildJvmOptions, isBefore, javaNumberIn } from "./build_tool.ts";

/** The newest Java that the releases of Gradle before each one run on. */
const javaLimits = Object.entries({ "5.0": 8, "7.3": 11, "8.5": 17, "8.8": 21, "8.10": 22, "8.14": 23, "9.1": 24 });
const wrapperJar = "gradle/wrapper/gradle-wrapper.jar";

export function gradleOf(project: Project): BuildTool {
  const scripts = project.paths
    .filter((path) => /\.gradle(\.kts)?$/.test(path))
    .map((path) => project.read(path) ?? "")
    .join("\n")
    .replace(/("[^"\n]*"|'[^'\n]*')|\/\/.*|\/\*[\s\S]*?(?:\*\/|$)/g, "$1");
  const readSettings = (path: string) => project.read(path)?.replace(/(^|\s)#.*/g, "") ?? "";
  const text = [scripts, ...["gradle.properties", "gradle/libs.versions.toml"].map(readSettings)].join("\n");
  /** Follows variables, properties and the version catalog, where a dot may stand for a dash, to a number. */
  const resolve = (expression = "", depth = 0): string | undefined => {
    const literal = /(?:VERSION_|JVM_|(?<![\w.-]))(\d[\d._]*)/.exec(expression)?.[1];
    if (literal !== undefined || depth > 2) return literal;
    const names = expression.replace(/\blibs\.versions\.([\w.]+?)\.get\b/, '"$1"').match(/(?<=")[\w.-]+(?=")|\w+/g);
    const definitionOf = (name: string) =>
      new RegExp(`(?<![\\w.-])(?:ext\\.)?${name}(?:["']\\]?)?(?:: \\w+)?\\s*(?:=|by extra\\(|(?<=["']),)(.+)`).exec(
        text,
      )?.[1];
    return (names ?? []).slice(0, 6).flatMap((name) => resolve(definitionOf(name), depth + 1) ?? [])[0];
  };
  const levelsAfter = (setting: RegExp) =>
    [...scripts.matchAll(new RegExp(`\\b(?:${setting.source})([^\\n;]+)`, "g"))].flatMap(([, value]) =>
      javaNumberIn(resolve(value)),
    );
  const [toolchain] = levelsAfter(/JavaLanguageVersion\.of\s*\(\s*|jvmToolchain\s*\(\s*/).sort((a, b) => b - a);
  const levels = levelsAfter(/(?:source|target)Compatibility\b|options\.release\b|jvmTarget\b/);
  const wrapper = /gradle-(\d[\d.]*)-/.exec(readSettings("gradle/wrapper/gradle-wrapper.properties"))?.[1];
  const wrapperMajor = Number.parseInt(wrapper ?? "8", 10);
  const newestJava = javaLimits.find(([release]) => isBefore(wrapper, release))?.[1] ?? Number.POSITIVE_INFINITY;

  const steps = (java: number, framework: Framework) => {
    const jdk = Math.max(java, wrapperMajor >= 9 ? 17 : 8);
    const usesWrapper = project.has(wrapperJar) && jdk <= newestJava;
    // The official images have only these pairs.
    const major = jdk >= 25 ? 9 : jdk > 21 ? 8 : Math.max(wrapperMajor, jdk > 17 ? 8 : jdk > 11 ? 7 : 6);
    const needsToolchain = toolchain !== undefined && toolchain !== jdk;
    const tasks = ["assemble", "stage", ...(framework === "jdbc" ? ["shadowJar", "fatJar", "installDist"] : [])];
    const command = [
      "RUN --mount=type=cache,target=/var/cache/gradle,sharing=locked",
      // Unlike the script gradlew, the jar needs neither Unix line ends nor an executable bit.
      usesWrapper ? `java -Xmx64m -cp ${wrapperJar} org.gradle.wrapper.GradleWrapperMain` : "gradle",
      "-g /var/cache/gradle -I /tmp/init.gradle --no-daemon --max-workers=1 --console=plain",
      `-Dorg.gradle.java.home=$JAVA_HOME "-Dorg.gradle.jvmargs=${buildJvmOptions} -XX:+UseSerialGC"`,
      `-Pkotlin.compiler.execution.strategy=in-process -Pvaadin.productionMode${/jhipster/.test(text) ? " -Pprod" : ""} clean wherry`,
    ];
    return {
      stages: [
        needsToolchain && `FROM eclipse-temurin:${toolchain}-jdk AS toolchain`,
        `FROM ${usesWrapper ? `eclipse-temurin:${jdk}-jdk` : `gradle:${major}-jdk${jdk}`} AS build`,
        needsToolchain && "COPY --from=toolchain /opt/java/openjdk /usr/lib/jvm/toolchain",
        writeFile("/tmp/init.gradle", [
          `allprojects { p -> p.task("wherry").dependsOn { ${JSON.stringify(tasks)}.findAll { p.tasks.findByName(it) } } }`,
          "gradle.taskGraph.whenReady { graph -> graph.allTasks.each {",
          "  if (it instanceof Test || it.name ==~ /(?i).*dist(Tar|Zip)|generateGitProperties/) it.enabled = false } }",
        ]),
      ],
      run: [command.join(" \\\n    ")],
    };
  };
  return {
    name: "Gradle",
    text,
    newestJava,
    steps,
    javaVersions: [toolchain ?? [], levels].flat(),
    oldestJava: toolchain === undefined && wrapperMajor >= 9 ? 17 : /options\.release\b/.test(scripts) ? 11 : 8,
    hasStartScript:
      /(?<![\w.-])application\s*(\{|\.mainClass|$)|(id|plugin)\W+application["']/m.test(scripts) ||
      /io\.(ktor\.plugin|micronaut\.application)/.test(text),
    versionOf: (name) =>
      resolve(
        new RegExp(`${name}(?::|["']\\)?,? +version(?:\\.ref)?\\b)(.+)`).exec(text)?.[1]?.split(/(?<=\w)["']/)[0],
      ),
  };
}
