/** Finds the database drivers that a Java project's build files name. */
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { databasesOf } from "../../compose/source_code/databases.ts";
import type { Project } from "../recipe/recipe.ts";
import type { SourceTree } from "../recipe/source_tree.ts";

const mysql = /mysql-connector|(jdbc|r2dbc|reactive)-mysql/;
const mariadb = /mariadb-java-client|(jdbc|r2dbc)-mariadb/;

const hasDriver = ({ paths, read }: SourceTree, driver: RegExp) =>
  paths.some((path) => /(pom\.xml|\.gradle(\.kts)?|versions\.toml)$/.test(path) && driver.test(read(path) ?? ""));

/** MariaDB's drivers and MySQL's each answer only to their own scheme. */
export const hasOnlyMysqlDriver = (tree: SourceTree): boolean => hasDriver(tree, mysql) && !hasDriver(tree, mariadb);

export const missingDriverNotes = (project: Project): Note[] =>
  databasesOf(project.settings.databases).flatMap(([service]) => {
    const drivers = service === "postgres" ? [/postgresql|reactive-pg/] : [mysql, mariadb];
    if (service === "redis" || drivers.some((driver) => hasDriver(project, driver))) return [];
    const artifact = service === "postgres" ? "org.postgresql:postgresql" : "org.mariadb.jdbc:mariadb-java-client";
    return noteOf`MissingDriver: the build file names no driver for ${service}, without which the app cannot connect. Add the dependency ${artifact}, or your framework's extension for it`;
  });
