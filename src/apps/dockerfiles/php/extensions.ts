/** Compiles the extensions that the official image lacks. */
import { DeployError } from "../../model/api/context.ts";
import { aptInstall, type Lines, type Project } from "../recipe/recipe.ts";
import type { Composer } from "./composer.ts";

const inImage = `ctype curl date dom fileinfo filter hash iconv json libxml mbstring mysqlnd opcache openssl pcre pdo
  pdo_sqlite phar posix random readline reflection session simplexml sodium spl sqlite3 standard tokenizer uri xml
  xmlreader xmlwriter zend-opcache zlib`.split(/\s+/);
const usual = "bcmath exif gd intl mysqli pcntl pdo_mysql pdo_pgsql pgsql zip".split(" ");
const usualPackages = "git libfreetype-dev libicu-dev libjpeg-dev libpng-dev libpq-dev libwebp-dev libzip-dev unzip";

/** The Debian packages that an extension needs. These come with PHP's source, and the next ones from PECL. */
const bundled: Readonly<Record<string, string>> = {
  bz2: "libbz2-dev",
  calendar: "",
  ffi: "libffi-dev",
  ftp: "",
  gettext: "",
  gmp: "libgmp-dev",
  ldap: "libldap2-dev",
  shmop: "",
  soap: "libxml2-dev",
  sockets: "",
  sysvmsg: "",
  sysvsem: "",
  sysvshm: "",
  tidy: "libtidy-dev",
  xsl: "libxslt1-dev",
};
const fromPecl: Readonly<Record<string, string>> = {
  amqp: "librabbitmq-dev",
  apcu: "",
  igbinary: "",
  imagick: "libmagickwand-dev",
  mongodb: "libssl-dev",
  memcached: "libmemcached-dev libssl-dev zlib1g-dev",
  redis: "",
  yaml: "libyaml-dev",
};

const snapshotSource = (archive: string, suite: string) =>
  `deb [check-valid-until=no] http://snapshot.debian.org/archive/${archive}/20260831T000000Z ${suite} main`;

/**
 * The images of PHP 7.4 and 8.0 have Debian 11, whose packages left the mirrors after that day. Debian's archive is not
 * enough, because the image has packages from the security suite, and their -dev packages must match them.
 */
export const debian11Sources: Lines = [
  "RUN ! grep -q '^11\\.' /etc/debian_version || printf '%s\\n' \\",
  `    '${snapshotSource("debian", "bullseye")}' \\`,
  `    '${snapshotSource("debian", "bullseye-updates")}' \\`,
  `    '${snapshotSource("debian-security", "bullseye-security")}' \\`,
  "    >/etc/apt/sources.list",
];

/** Laravel loads the dump of `schema:dump` with the database's own client. The file is named after the connection. */
const schemaClients = {
  pgsql: "postgresql-client",
  mysql: "default-mysql-client",
  mariadb: "default-mysql-client",
  sqlite: "sqlite3",
};

export function schemaClientLine({ has }: Project): string | false {
  const hasDump = (connection: string) =>
    ["sql", "dump"].some((type) => has(`database/schema/${connection}-schema.${type}`));
  const packages = Object.entries(schemaClients).flatMap(([connection, name]) => (hasDump(connection) ? name : []));
  return aptInstall([...new Set(packages)]);
}

/** The first lines are the same for every project, so no change repeats them. Two compilers at once fit in 1 GB. */
export function extensionLines(project: Project, composer: Composer): Lines {
  return [
    aptInstall(usualPackages.split(" ")),
    "RUN docker-php-ext-configure gd --with-freetype --with-jpeg --with-webp \\",
    `    && docker-php-ext-install -j2 ${usual.join(" ")}`,
    ...otherExtensions(project, composer).flatMap((name) => [
      aptInstall((bundled[name] ?? fromPecl[name])?.match(/\S+/g) ?? []),
      name in bundled
        ? `RUN docker-php-ext-install -j2 ${name}`
        : `RUN pecl install ${name} && docker-php-ext-enable ${name}`,
    ]),
  ];
}

function otherExtensions({ settings }: Project, { packages, config }: Composer): string[] {
  const namesIn = (links: object) =>
    Object.keys(links).flatMap((key) => /^ext-(.+)/.exec(key.toLowerCase())?.[1] ?? []);
  const provided = packages.flatMap(({ provide, replace }) => namesIn({ ...provide, ...replace }));
  // Laravel and Symfony use the extension for Redis, but do not require it.
  const usesRedis =
    settings.databases?.redis !== undefined ||
    Object.values(settings.variables ?? {}).some((one) => /^rediss?(:|$)/.test(one));
  const names = new Set(usesRedis ? ["redis"] : []);
  for (const one of packages)
    for (const name of namesIn(one.require)) {
      if (Object.hasOwn(bundled, name) || Object.hasOwn(fromPecl, name)) names.add(name);
      else if (![...inImage, ...usual, ...provided, ...namesIn(config.platform)].includes(name))
        throw new DeployError(
          `${one.name} requires ext-${name}, an extension of PHP that Wherry cannot install. If the app runs without it, list it under config.platform in composer.json. Otherwise add a Dockerfile`,
        );
    }
  return [...names].sort();
}
