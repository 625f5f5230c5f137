/** Keeps a project that recreates its tables at each start, as development setups do, from losing its data. */
import { type Note, noteOf } from "../../../../wherry_api/deploy/note.ts";
import type { Lines, Project } from "../recipe.ts";
import { variableOf } from "./application_config.ts";

const springKey = "spring.jpa.hibernate.ddl-auto";
/** Each is followed by the values that drop tables. For Quarkus and JPA, "create" only creates. */
const schemaSettings = [
  [springKey, /^(create([-_]drop)?|drop|truncate)$/i],
  ["spring.jpa.properties.hibernate.hbm2ddl.auto", /^(create(-drop)?|drop|truncate)$/i],
  ["quarkus.hibernate-orm.database.generation", /drop/i],
  ["quarkus.hibernate-orm.schema-management.strategy", /drop/i],
] as const;

/** Spring also reads ddlAuto and ddl_auto. */
const relaxed = (key: string) => key.toLowerCase().replace(/[-_]/g, "");

/** The lines apply without --with too, because a database can be added without a build. */
export function schemaOf(project: Project, config: ReadonlyMap<string, string>, buildText: string) {
  const { variables = {}, databases = {} } = project.settings;
  const inFiles = new Map([...config].map(([key, value]) => [relaxed(key), value]));
  const valueFor = (key: string) => variables[variableOf(key)] || inFiles.get(relaxed(key)) || "";
  const lines: Lines[number][] = [];
  const notes: (Note | false)[] = [];
  for (const [key, drops] of schemaSettings) {
    const [variable, value] = [variableOf(key), valueFor(key)];
    if (drops.test(inFiles.get(relaxed(key)) ?? "")) lines.push(`ENV ${variable}=update`);
    if (!drops.test(value)) continue;
    notes.push(
      variables[variable]
        ? noteOf`DropsTables: ${variable}=${value} deletes the app's data at each start. To keep the data, add -e ${variable}=update`
        : noteOf`KeptTables: ${key}=${value} would delete the app's data at each start, so the app runs with update, and import.sql is not loaded. To choose for yourself, set ${variable} with -e`,
    );
  }
  const scripts = project.paths.filter((path) => /src\/main\/resources\/(schema|data)[\w-]*\.sql$/.test(path));
  const runsScripts = /always/i.test(
    valueFor("spring.sql.init.mode") || valueFor("spring.datasource.initialization-mode"),
  );
  const deletes = (path: string) =>
    /^\s*(drop\s+(table|schema)|truncate|delete\s+from)\b/im.test(project.read(path) ?? "");
  // No variable of Wherry's can safely replace these.
  const cause =
    (runsScripts && scripts.find(deletes)) ||
    [...config].find(
      ([key, value]) => /^spring\..*schema-generation\.database\.action$/.test(key) && /drop/.test(value),
    )?.[0];
  const lacksTables =
    Object.keys(databases).some((name) => name !== "redis") &&
    /starter-data-jpa/.test(buildText) &&
    !/flyway|liquibase/.test(buildText) &&
    !(runsScripts || valueFor("spring.jpa.generate-ddl") || schemaSettings.some(([key]) => valueFor(key)));
  notes.push(
    cause !== undefined &&
      noteOf`DropsTables: ${cause} deletes the app's data at each start. Change it before the app has data that matters`,
    lacksTables &&
      noteOf`NoTables: Spring Boot creates tables by itself only in an embedded database such as H2. Use Flyway or Liquibase, or add -e ${variableOf(springKey)}=update`,
  );
  return { lines, notes };
}
