/** The variables that make a Java app empty its tables at each start. They are found without the source code. */
import { frameworkOf } from "./generated_dockerfile.ts";

export const springKey = "spring.jpa.hibernate.ddl-auto";
const safeForSpring = /^(none|validate|update|create[-_]only|)$/i;
/** For Quarkus, "create" only creates. */
export const safeForQuarkus = /^(none|validate|update|create|)$/i;
/** The setting, how it ends in a file of any layout, and the values that keep the data. */
export const schemaSettings = [
  [springKey, "(?<!hbm2)ddl[-_]?auto", safeForSpring],
  ["spring.jpa.properties.hibernate.hbm2ddl.auto", "hbm2ddl(?:\\.|:\\s+)auto", safeForSpring],
  ["quarkus.hibernate-orm.database.generation", "database(?:\\.|:\\s+)generation", safeForQuarkus],
  ["quarkus.hibernate-orm.schema-management.strategy", "schema-management(?:\\.|:\\s+)strategy", safeForQuarkus],
] as const;

/** The variable that overrides a setting. */
export const variableOf = (key: string) => key.toUpperCase().replace(/\W/g, "_");

/** Records that the project's files take a setting from a variable of their own. */
export const aliasComment = (alias: string, variable: string): string => `# Tables: ${alias} sets ${variable}`;
export const droppingScriptComment = "# Tables: an SQL script of the project deletes data";

/** Returns each such variable, with a value that keeps the data. */
export function droppingVariables(dockerfile: string, valueFor: (name: string) => string | undefined) {
  if (!["spring", "quarkus"].includes(frameworkOf(dockerfile).name ?? "")) return [];
  const ofHibernate = schemaSettings.flatMap(([key, , safe]) => {
    const variable = variableOf(key);
    const alias = new RegExp(`^${aliasComment("(\\w+)", variable)}`, "m").exec(dockerfile)?.[1];
    const name = [variable, alias ?? variable].find(valueFor);
    return name && !safe.test(valueFor(name)?.trim() ?? "") ? { name, safeValue: "update" } : [];
  });
  const ofScripts = ["SPRING_SQL_INIT_MODE", "SPRING_DATASOURCE_INITIALIZATION_MODE"]
    .filter((name) => dockerfile.includes(droppingScriptComment) && /always/i.test(valueFor(name) ?? ""))
    .map((name) => ({ name, safeValue: "never" }));
  return [...ofHibernate, ...ofScripts];
}
