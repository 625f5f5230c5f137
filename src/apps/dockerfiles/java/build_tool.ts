/** What the recipe needs from Maven and from Gradle. */
import type { Framework } from "../../compose/source_code/generated_dockerfile.ts";
import type { Lines } from "../recipe/recipe.ts";

export interface BuildTool {
  readonly name: "Maven" | "Gradle";
  /** The build files of all modules, without comments. */
  readonly text: string;
  /** The versions of Java that the build files compile for. */
  readonly javaVersions: readonly number[];
  /** The versions of Java that the tool itself allows. */
  readonly oldestJava: number;
  readonly newestJava: number;
  /** Returns the version of a plugin or a dependency. `name` is a regular expression for the end of its name. */
  versionOf(name: string): string | undefined;
  /** Whether the build leaves a start script, instead of a jar that has its dependencies. */
  readonly hasStartScript: boolean;
  /** `stages` ends with the FROM of the build stage, and `run` builds the project in it. */
  steps(java: number, framework: Framework): { readonly stages: Lines; readonly run: Lines };
}

/** Reads "17", "1.8", "21.0.2-tem" or "temurin-21". */
export function javaNumberIn(text: string | undefined): number | [] {
  const digits = /^(?:[a-z][a-z\d-]*-)?(?:1[._](?=\d))?(\d\d?)(?!\d)/i.exec(text?.trim() ?? "")?.[1];
  return digits === undefined ? [] : Number(digits);
}

/** False for an unknown version. */
export const isBefore = (version: string | undefined, limit: string): boolean =>
  /^\d/.test(version ?? "") && (version ?? "").localeCompare(limit, "en", { numeric: true }) < 0;

/** A builder with 1 GiB needs the rest for the JVM itself, and for Gradle's client or Node.js. */
export const buildHeapArgument = "ARG BUILD_HEAP=512m";
export const buildJvmOptions = "-Xms32m -Xmx$BUILD_HEAP -XX:TieredStopAtLevel=1";
