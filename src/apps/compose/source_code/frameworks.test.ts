// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are Compose variables
import { expect, test } from "bun:test";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import { type DockerfileApp, dockerfileComposeFile } from "../dockerfile_app.ts";
import { frameworkNotes } from "./frameworks.ts";
import { type Framework, frameworkComment, generatedHeading, recipesOf } from "./generated_dockerfile.ts";

type Values = Record<string, string>;
const appWith = (text: string, databases: Values, variables: Values = {}): DockerfileApp => ({
  name: "shop",
  root: "/shop",
  databases,
  variables,
  releaseCommand: "migrate",
  procfile: true,
  procfileText: "worker: work",
  dockerfile: { path: "/shop/Dockerfile", text },
});
const textOf = (framework: Framework, hasMysqlDriver = false) =>
  `${generatedHeading}\n${frameworkComment(framework, hasMysqlDriver)}\nFROM base\n`.replaceAll("\n", "\r\n");

function environmentOf(app: DockerfileApp): Record<string, string | null> {
  const { services } = JSON.parse(JSON.stringify(dockerfileComposeFile(app)));
  for (const name of ["worker", "release"]) expect(services[name].environment).toEqual(services.web.environment);
  return services.web.environment;
}

const postgres = { postgres: "" };
const mariadb = { mariadb: "" };
const postgresUrl = "postgresql://app:${SERVICE_PASSWORD_POSTGRES}@postgres:5432/app";

test.each<[Framework, Values, string, string]>([
  ["laravel", postgres, "DB_URL", postgresUrl],
  ["laravel", postgres, "DB_CONNECTION", "pgsql"],
  ["laravel", mariadb, "DB_PORT", "3306"],
  ["laravel", { redis: "" }, "REDIS_URL", "redis://:${SERVICE_PASSWORD_REDIS}@redis:6379"],
  ["laravel", {}, "APP_KEY", "base64:${SERVICE_REALBASE64_APPKEY}"],
  ["symfony", { pgvector: "16" }, "DATABASE_URL", `${postgresUrl}?serverVersion=16&charset=utf8`],
  ["symfony", mariadb, "DATABASE_URL", "/app?serverVersion=11.8.0-MariaDB&charset=utf8mb4"],
  ["symfony", { mariadb: "lts" }, "DATABASE_URL", "/app?charset=utf8mb4"],
  ["spring", postgres, "SPRING_DATASOURCE_URL", "jdbc:postgresql://postgres:5432/app"],
  ["spring", mariadb, "SPRING_R2DBC_URL", "r2dbc:mariadb://mariadb:3306/app"],
  ["spring", { redis: "" }, "SPRING_DATA_REDIS_URL", "redis://default:${SERVICE_PASSWORD_REDIS}@redis:6379/0"],
  ["quarkus", postgres, "QUARKUS_DATASOURCE_JDBC_URL", "jdbc:postgresql://postgres:5432/app"],
  ["jdbc", postgres, "JDBC_DATABASE_URL", "/app?user=app&password=${SERVICE_PASSWORD_POSTGRES}"],
])("%s with %j gets %s", (framework, databases, name, end) => {
  expect(environmentOf(appWith(textOf(framework), databases))[name]).toEndWith(end);
});

test("MySQL's driver gets its own scheme", () => {
  expect(environmentOf(appWith(textOf("spring", true), mariadb)).SPRING_DATASOURCE_URL).toStartWith("jdbc:mysql:");
});

test("other apps get only the URL", () => {
  for (const text of [`${generatedHeading}\nFROM node\n`, "# Framework: laravel\nFROM php\n"])
    expect(environmentOf(appWith(text, postgres, { A: "" }))).toEqual({ DATABASE_URL: postgresUrl, A: null });
});

test("the owner's connection is not mixed with the new one, and a note says so", () => {
  const app = appWith(textOf("laravel"), postgres, { DB_CONNECTION: "sqlite", DB_HOST: "127.0.0.1", APP_KEY: "own" });
  expect(environmentOf(app)).toEqual({ DB_CONNECTION: null, DB_HOST: null, APP_KEY: null });
  expect(textsOf(frameworkNotes(app)).join()).toContain("add -e DB_CONNECTION- -e DB_HOST-");
});

test("an empty variable is filled in, and one that agrees is no obstacle", () => {
  const app = appWith(textOf("laravel"), mariadb, { DB_CONNECTION: "mariadb", DB_PASSWORD: "", APP_KEY: "" });
  expect(environmentOf(app)).toMatchObject({ DB_CONNECTION: null, DB_PASSWORD: "${SERVICE_PASSWORD_MARIADB}" });
  expect(environmentOf(app).APP_KEY).toStartWith("base64:");
  expect(frameworkNotes(app)).toEqual([]);
});

test("the last known image is the app's language", () => {
  expect(recipesOf(`${generatedHeading}\nFROM node:24 AS node\nFROM php:8.4 AS base\nFROM base`)).toEqual([
    "php",
    "node",
  ]);
  expect(recipesOf(`${generatedHeading}\nFROM maven:3 AS build\nFROM eclipse-temurin:21-jre`)[0]).toBe("java");
});

test.each<[Framework, Values, number]>([
  ["laravel", { APP_DEBUG: "true", APP_ENV: "local" }, 1],
  ["laravel", { APP_DEBUG: "(false)", APP_ENV: "staging" }, 0],
  ["symfony", { APP_DEBUG: "0", APP_ENV: "dev" }, 1],
  ["spring", { APP_DEBUG: "true" }, 0],
])("%s with %j gets %d warnings", (framework, variables, count) =>
  expect(frameworkNotes(appWith(textOf(framework), {}, variables))).toHaveLength(count),
);

const keptPhp = `${generatedHeading}\nFROM php:8.4-apache\nCMD ["start-apache", "."]\n`;

test.each([
  ["vendor/bin/heroku-php-apache2", "start-apache ."],
  ["heroku-php-nginx -C nginx.conf web/", "start-apache web/"],
  ["php artisan serve --port=$PORT", "start-apache public"],
  ["apache2-foreground", undefined],
  ["php server.php", "php server.php"],
])("a kept PHP Dockerfile runs %s as the generated one does", (command, runs) => {
  for (const given of [{ procfileText: `web: ${command}` }, { startCommand: command }])
    expect(dockerfileComposeFile({ ...appWith(keptPhp, {}), ...given }).services.web.command).toEqual(runs?.split(" "));
});

test("Redis gets a note if PHP's image lacks the extension", () => {
  const codesOf = (text: string) => frameworkNotes(appWith(text, { redis: "" })).map(({ code }) => code);
  expect(codesOf(keptPhp)).toEqual(["NoRedisExtension"]);
  expect(codesOf(`${keptPhp}RUN pecl install redis`)).toEqual([]);
});
