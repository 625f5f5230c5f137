/** Keeps a project that recreates its tables at each start, as development setups do, from losing its data. */
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import {
  aliasComment,
  droppingScriptComment,
  safeForQuarkus,
  schemaSettings,
  springKey,
  variableOf,
} from "../../compose/source_code/java_tables.ts";
import { configFile } from "../recipe/java_files.ts";
import type { Lines, Project } from "../recipe/recipe.ts";
import { inFiles, settingOf } from "./application_config.ts";

/** One that names a variable, which only the owner sets. */
const placeholder = /^\$\{([A-Z\d_]+)(?::([^}]*))?\}?$/;
const withoutPlaceholder = (value: string) => value.replace(placeholder, "$2");

/** Searches every file and profile, because the active ones can change without a build. */
function mayDrop({ paths, read }: Project, ending: string, safe: RegExp): boolean {
  const texts = paths.flatMap((path) => (configFile.test(path) && read(path)?.replace(/(^|\s)#.*/g, "")) || []);
  const values = texts.join("\n").matchAll(new RegExp(`${ending}[\\]"' \\t]*[:=][ \\t"']*([^\\s"',}]*)`, "gi"));
  return [...values].some(([, value = ""]) => !safe.test(withoutPlaceholder(value)));
}

/** What deletes the data in any framework, with its values that keep it. No variable of Wherry's overrides these. */
const otherSettings = [
  ["hbm2ddl.auto", "hbm2ddl(?:\\.|:\\s+)auto", /^(none|validate|update|create[-_]only|)$/i],
  ["schema-generate", "schema[-_]?generate", /^(none|create|)$/i],
] as const;

/** Returns such a setting, unless the framework's own takes its place or the owner has overridden it. */
function otherDroppingSetting(project: Project, framework: string): string | undefined {
  const variables = Object.entries(project.settings.variables ?? {});
  const isOverridden = (key: string, safe: RegExp) =>
    variables.some(([name, value]) => name.endsWith(`_${variableOf(key)}`) && value !== "" && safe.test(value));
  return otherSettings.find(
    ([key, ending, safe]) => framework !== "spring" && mayDrop(project, ending, safe) && !isOverridden(key, safe),
  )?.[0];
}

const droppingSwitches = [
  "quarkus.flyway.clean-at-start",
  "quarkus.liquibase.clean-at-start",
  "spring.liquibase.drop-first",
];

/** The lines apply without --with too, because a database can be added without a build. */
export function schemaOf(project: Project, config: ReadonlyMap<string, string>, buildText: string, framework: string) {
  const { variables = {}, databases = {} } = project.settings;
  const valueFor = (key: string) => settingOf(project, config, key);
  const hasMigrations = /flyway|liquibase/.test(buildText);
  // Only Spring Boot reads a SPRING_ variable, and only Quarkus a QUARKUS_ one.
  const ownSettings = schemaSettings.filter(([key]) => key.startsWith(`${framework}.`));
  const written = ownSettings.map(([key]) => valueFor(key)).find(Boolean) ?? "";
  const lines: Lines[number][] = [];
  const notes: (Note | false)[] = [];
  let effective = written;
  for (const [key, ending, safe] of ownSettings) {
    const variable = variableOf(key);
    const own = inFiles(config, key);
    const [, reference] = placeholder.exec(own) ?? [];
    const given = [variable, reference ?? variable].find((name) => variables[name]);
    if (reference && reference !== variable) lines.push(aliasComment(reference, variable));
    if (!mayDrop(project, ending, safe)) continue;
    // Without a setting, Spring Boot makes the tables of an embedded database, unless a migration tool does.
    const wanted =
      (reference ? withoutPlaceholder(own) : valueFor(key) || written) ||
      (hasMigrations || safe === safeForQuarkus ? "none" : "create");
    const value = safe.test(wanted) ? wanted : "update";
    // A variable that refers to itself would stop the app.
    lines.push(`ENV ${variable}=${reference && reference !== variable ? `'\${${reference}:${value}}'` : value}`);
    if (given || value === wanted) continue;
    effective = value;
    notes.push(
      noteOf`KeptTables: ${key} has a value in the project's files that can delete the app's data at each start, so the app runs with update, and import.sql is not loaded. To choose for yourself, set ${variable} with -e`,
    );
  }
  const locations = ["schema", "data"].map((kind) => valueFor(`spring.sql.init.${kind}-locations`)).join();
  const scripts = project.paths.filter((path) => {
    const name = /src\/main\/resources\/(.*\.sql)$/.exec(path)?.[1];
    return name !== undefined && (!name.includes("/") || locations.includes(name));
  });
  const runsScripts = /always/i.test(
    valueFor("spring.sql.init.mode") || valueFor("spring.datasource.initialization-mode"),
  );
  const deletes = (path: string) =>
    /^\s*(drop\s+(table|schema)|truncate|delete\s+from)\b/im.test(project.read(path) ?? "");
  const droppingScript = buildText.includes("org.springframework.boot") ? scripts.find(deletes) : undefined;
  if (droppingScript) lines.push(droppingScriptComment);
  // No variable of Wherry's can safely replace these.
  const cause =
    (runsScripts && droppingScript) ||
    [...config].find(
      ([key, value]) => /^spring\..*schema-generation\.database\.action$/.test(key) && /drop/.test(value),
    )?.[0] ||
    droppingSwitches.find((key) => /^true$/i.test(valueFor(key))) ||
    otherDroppingSetting(project, framework);
  const hasSqlDatabase = Object.keys(databases).some((name) => name !== "redis");
  const lacksTables =
    hasSqlDatabase &&
    /starter-data-jpa/.test(buildText) &&
    !(hasMigrations || runsScripts || valueFor("spring.jpa.generate-ddl")) &&
    /^(none|validate|)$/i.test(effective);
  const scriptAdvice =
    project.paths.some((path) => path.endsWith("/schema.sql")) &&
    !project.paths.some((path) => path.endsWith(".sql") && deletes(path))
      ? ". A schema.sql runs only with spring.sql.init.mode=always, which a profile for this database may set"
      : "";
  notes.push(
    cause !== undefined &&
      noteOf`DropsTables: ${cause} deletes the app's data at each start. Change it before the app has data that matters`,
    hasSqlDatabase &&
      !runsScripts &&
      droppingScript !== undefined &&
      noteOf`DropsTables: ${droppingScript} would delete the app's data at each start if a profile or a variable turned it on. Remove its DROP, TRUNCATE and DELETE statements first`,
    lacksTables &&
      noteOf`NoTables: Spring Boot creates tables by itself only in an embedded database such as H2. Use Flyway or Liquibase, or add -e ${variableOf(springKey)}=update${scriptAdvice}`,
  );
  return { lines, notes };
}
