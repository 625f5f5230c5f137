/** Chooses the JDK that builds a project, and whose JRE runs it. */
import type { Project, Recipe } from "../recipe/recipe.ts";
import { chooseVersion, versionAdviceOf, versionFile } from "../recipe/versions.ts";
import { type BuildTool, isBefore, javaNumberIn } from "./build_tool.ts";

const springBoot = "(?:spring-boot-(?:starter-parent|dependencies|maven-plugin|gradle-plugin)|springframework\\.boot)";

/** For each library, the newest Java that its releases before each one work with. */
const javaLimits = {
  [springBoot]: { "2.1": 8, "2.6": 11, "3.2": 17 },
  lombok: { "1.18.4": 8, "1.18.22": 11, "1.18.30": 17 },
  '(?:kotlin-maven-plugin|kotlin-gradle-plugin|kotlin\\.jvm|kotlin\\("jvm)': { "1.6": 11, "1.9.20": 17 },
};

/** Each file gives a minimum, because a newer JDK compiles for an older Java. */
export function javaVersion(project: Project, tool: BuildTool): Pick<Recipe, "version" | "versionAdvice"> {
  const inFiles = ["system.properties", ".sdkmanrc", ".tool-versions", "mise.toml"].map(
    (path) => /^[ \t]*java(?:\.runtime\.version)?[ \t=:]+["']?(\S+)/m.exec(project.read(path) ?? "")?.[1],
  );
  const named = [...tool.javaVersions, ...[versionFile(project, ".java-version")[1], ...inFiles].flatMap(javaNumberIn)];
  const oldest = Math.max(tool.oldestJava, /^[3-9]\./.test(tool.versionOf(springBoot) ?? "") ? 17 : 8);
  const adviceOn = (version: string, own?: string) => versionAdviceOf("Java", version, [["", own]], ".java-version");
  if (named.length > 0) {
    const wanted = Math.max(oldest, ...named);
    // Later releases without long-term support have images, and their projects' Lombok would fail on Java 25.
    const version = `${[8, 11, 17, 21].find((one) => one >= wanted) ?? wanted}`;
    return { version, versionAdvice: adviceOn(version, `${Math.max(...named)}`) };
  }
  const limits = Object.entries(javaLimits).flatMap(([name, byRelease]) =>
    Object.entries(byRelease).flatMap(([release, java]) => (isBefore(tool.versionOf(name), release) ? java : [])),
  );
  const range = `${oldest} - ${Math.max(oldest, Math.min(99, tool.newestJava, ...limits))}`;
  const version = chooseVersion(project, ["21", "17", "11", "8"], [[tool.name, range]]);
  return { version, versionAdvice: adviceOn(version) };
}
