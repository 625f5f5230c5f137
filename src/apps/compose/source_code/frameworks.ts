/** The variables that a framework reads: its databases and its key. See ../../dockerfiles/DESIGN.md. */

import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { either } from "../../../wherry_api/deploy/wording.ts";
import { databasesOf } from "./databases.ts";
import { type Framework, frameworkOf, noPostgresTlsComment, recipesOf } from "./generated_dockerfile.ts";
import { droppingVariables } from "./java_tables.ts";

type Values = Readonly<Record<string, string>>;

export interface FrameworkApp {
  readonly dockerfile: { readonly text: string };
  readonly variables?: Values | undefined;
  readonly databases?: Values | undefined;
}

/**
 * The image uses it in place of a `django-insecure-` key. Only a new app gets it, because any other app has used the
 * key in its settings.
 */
export const djangoKey = { name: "WHERRY_SECRET_KEY", generated: "SERVICE_HEX_64_DJANGOKEY", prefix: "" };

/** The generated variables (see ../project/coolify.ts). Their names identify stored values. */
const keys: Partial<Record<Framework, { name: string; generated: string; prefix: string }>> = {
  laravel: { name: "APP_KEY", generated: "SERVICE_REALBASE64_APPKEY", prefix: "base64:" },
  symfony: { name: "APP_SECRET", generated: "SERVICE_HEX_APPSECRET", prefix: "" },
  django: djangoKey,
};

export const frameworkKeys = Object.values(keys);
export const keyVariables = frameworkKeys.map(({ generated }) => generated);

/** Returns the key to generate, unless the owner has given one. */
export function generatedKeyOf({ dockerfile, variables }: FrameworkApp) {
  const key = keys[frameworkOf(dockerfile.text).name ?? "jdbc"];
  return key && !variables?.[key.name] ? key : undefined;
}

interface Server {
  readonly host: string;
  readonly port: string;
  /** A reference to the variable. */
  readonly password: string;
  readonly url: string;
  readonly tag: string;
  /** The scheme that the app's Java driver answers to. */
  readonly driver: string;
}

/** The variables that describe one database. A name without a value is one more way to choose another database. */
type Form = (server: Server) => Readonly<Record<string, string | undefined>>;

const addressOf = ({ driver, host, port }: Server) => `${driver}://${host}:${port}/app`;

const driverClasses: Values = {
  postgresql: "org.postgresql.Driver",
  mariadb: "org.mariadb.jdbc.Driver",
  mysql: "com.mysql.cj.jdbc.Driver",
};

/** A change here restarts the deployed apps of that framework at their next deploy. */
const forms: Readonly<Record<Framework, { readonly sql: Form; readonly redis?: Form }>> = {
  laravel: {
    // Version 11 reads DB_URL, earlier ones DATABASE_URL, and packages such as those for backups the parts.
    sql: ({ host, port, password, url }) => ({
      DB_CONNECTION: host === "postgres" ? "pgsql" : "mysql",
      DB_URL: url,
      DATABASE_URL: url,
      DB_HOST: host,
      DB_PORT: port,
      DB_DATABASE: "app",
      DB_USERNAME: "app",
      DB_PASSWORD: password,
    }),
    // A database number in the URL would put the cache beside the queues, and cache:clear would delete both.
    redis: ({ host, port, password, url }) => ({
      REDIS_URL: url.replace(/\/0$/, ""),
      REDIS_HOST: host,
      REDIS_PORT: port,
      REDIS_PASSWORD: password,
    }),
  },
  symfony: {
    sql: ({ host, url, tag }) => {
      const [, major, minor = 0] = /^(\d+)(?:\.(\d+))?/.exec(tag) ?? [];
      const [version, charset] = host === "postgres" ? [major, "utf8"] : [`${major}.${minor}.0-MariaDB`, "utf8mb4"];
      return { DATABASE_URL: `${url}?${major ? `serverVersion=${version}&` : ""}charset=${charset}` };
    },
  },
  spring: {
    sql: (server) => ({
      SPRING_DATASOURCE_URL: `jdbc:${addressOf(server)}`,
      SPRING_DATASOURCE_USERNAME: "app",
      SPRING_DATASOURCE_PASSWORD: server.password,
      // A project that develops on H2 names that driver.
      SPRING_DATASOURCE_DRIVER_CLASS_NAME: driverClasses[server.driver],
      SPRING_R2DBC_URL: `r2dbc:${addressOf(server)}`,
      SPRING_R2DBC_USERNAME: "app",
      SPRING_R2DBC_PASSWORD: server.password,
    }),
    // Spring Boot 2 reads the second name.
    redis: ({ url }) => ({
      SPRING_DATA_REDIS_URL: url.replace("//", "//default"),
      SPRING_REDIS_URL: url.replace("//", "//default"),
      SPRING_DATA_REDIS_HOST: undefined,
      SPRING_REDIS_HOST: undefined,
    }),
  },
  quarkus: {
    sql: (server) => ({
      QUARKUS_DATASOURCE_JDBC_URL: `jdbc:${addressOf(server)}`,
      QUARKUS_DATASOURCE_REACTIVE_URL: addressOf(server),
      QUARKUS_DATASOURCE_USERNAME: "app",
      QUARKUS_DATASOURCE_PASSWORD: server.password,
    }),
    redis: ({ url }) => ({ QUARKUS_REDIS_HOSTS: url }),
  },
  django: { sql: () => ({}) },
  jdbc: {
    sql: (server) => ({
      JDBC_DATABASE_URL: `jdbc:${addressOf(server)}?user=app&password=${server.password}`,
      JDBC_DATABASE_USERNAME: "app",
      JDBC_DATABASE_PASSWORD: server.password,
    }),
  },
};

/** `tagOf` returns the tag of a database's image, by its service. */
function connectionsOf({ dockerfile, databases, variables = {} }: FrameworkApp, tagOf = (_service: string) => "") {
  const framework = frameworkOf(dockerfile.text);
  return databasesOf(databases).map(([host, { urlVariable, url, passwordVariable }, name]) => {
    const driver = host === "postgres" ? "postgresql" : framework.hasMysqlDriver ? "mysql" : "mariadb";
    const port = /:(\d+)\//.exec(url)?.[1] ?? "";
    const server = { host, port, password: `\${${passwordVariable}}`, url, tag: tagOf(host), driver };
    const own = (framework.name && forms[framework.name][host === "redis" ? "redis" : "sql"]?.(server)) ?? {};
    // Laravel 11 calls that connection mariadb too.
    const isAlias = (one: string) => one === "DB_CONNECTION" && host === "mariadb" && variables[one] === host;
    const rivals = Object.keys(own).filter((one) => variables[one] && variables[one] !== own[one] && !isAlias(one));
    const query = host === "postgres" && dockerfile.text.includes(noPostgresTlsComment) ? "?sslmode=disable" : "";
    // Half of each would send the new password to another server, or the owner's to this one.
    const values = { [urlVariable]: url + query, ...own };
    const given = Object.entries<string | undefined>(values).flatMap(([one, value]): [string, string][] =>
      value === undefined || (rivals.length > 0 && one in own) ? [] : [[one, value]],
    );
    return { name, rivals, given };
  });
}

/** The variables that Wherry gives to the app's services, in Compose's syntax. */
export function providedVariables(app: FrameworkApp, tagOf?: (service: string) => string): Values {
  const wanted = generatedKeyOf(app);
  const key = wanted === djangoKey && !app.variables?.[djangoKey.generated] ? undefined : wanted;
  return {
    ...Object.fromEntries(connectionsOf(app, tagOf).flatMap(({ given }) => given)),
    ...(key && { [key.name]: `${key.prefix}\${${key.generated}}` }),
  };
}

/** Whether `providedVariables` can have the name. */
export const mayBeProvided = (name: string): boolean =>
  /^(APP_(KEY|SECRET)$|(DB|REDIS|JDBC_DATABASE|SPRING|QUARKUS)_)/.test(name);

/** The variable, its unsafe values, its safe one, and the effect. */
const debugVariables: Partial<Record<Framework, readonly (readonly [string, RegExp, string, string])[]>> = {
  laravel: [
    ["APP_ENV", /^(local|dev|development|testing)$/, "production", "can open tools such as Horizon to every visitor"],
  ],
  symfony: [
    ["APP_ENV", /^(dev|test)$/, "prod", "shows the profiler to visitors, and needs packages that the image lacks"],
  ],
};

/** These need no source code, so a change of the variables alone gets them too. */
const debugNotes = ({ dockerfile, variables = {} }: FrameworkApp): Note[] =>
  (debugVariables[frameworkOf(dockerfile.text).name ?? "jdbc"] ?? []).flatMap(([name, unsafe, safe, effect]) =>
    unsafe.test(variables[name] ?? "")
      ? noteOf`PhpDebug: ${name}=${variables[name]} ${effect}. Set ${name}=${safe}, with -e or wherry env`
      : [],
  );

const extensionNotes = ({ dockerfile: { text }, databases }: FrameworkApp): Note[] =>
  databases?.redis !== undefined && recipesOf(text)[0] === "php" && !text.includes("redis")
    ? [
        noteOf`NoRedisExtension: the image lacks PHP's extension redis. Run wherry deploy in the app's directory. If you keep the Dockerfile, add: RUN pecl install redis && docker-php-ext-enable redis`,
      ]
    : [];

const tableNotes = ({ dockerfile, variables = {} }: FrameworkApp): Note[] =>
  droppingVariables(dockerfile.text, (name) => variables[name]).map(
    ({ name, safeValue }) =>
      noteOf`DropsTables: ${name}=${variables[name]} deletes the app's data at each start. To keep the data, set ${name}=${safeValue}, with -e or wherry env`,
  );

export const frameworkNotes = (app: FrameworkApp): Note[] => [
  ...tableNotes(app),
  ...debugNotes(app),
  ...connectionNotes(app),
  ...extensionNotes(app),
];

/** Whether a note on the source code applies. The generator runs before the app has its generated variables. */
export const appliesTo = ({ variables = {} }: FrameworkApp, { code }: Note): boolean =>
  code !== "DjangoSecretKey" || !(variables[djangoKey.generated] || variables[djangoKey.name]);

const connectionNotes = (app: FrameworkApp): Note[] =>
  connectionsOf(app).flatMap(({ name, rivals }) =>
    rivals.length === 0
      ? []
      : noteOf`DatabaseNotConnected: the app is not connected to the database of --with ${name}, because it has its own ${rivals.join(", ")}. To connect it, ${either(`add ${rivals.map((one) => `-e ${one}-`).join(" ")}`, `remove ${rivals.join(", ")} under Variables`)}`,
  );
