import { describe, expect, test } from "bun:test";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import { frameworkNotes } from "../../compose/source_code/frameworks.ts";
import type { ConversionSettings } from "../../model/settings/schema.ts";
import { generateDockerfile } from "../generate.ts";
import { sourceTreeOf } from "../recipe/source_tree.ts";

type Files = Record<string, string | Uint8Array>;

function generate(files: Files, settings: Omit<ConversionSettings, "files"> = {}) {
  const tree = new Map(Object.entries(files).map(([path, one]) => [path, { bytes: Buffer.from(one) }]));
  return generateDockerfile(sourceTreeOf({ files: tree }, "."), { ...settings, files: [] });
}

const imagesOf = (files: Files) =>
  generate(files)
    .dockerfile.match(/(?<=^FROM )\S+/gm)
    ?.join(" ");
const xml = (body = "") =>
  `<?xml version="1.0"?>\n<project xmlns="http://maven.apache.org/POM/4.0.0">${body}</project>`;
const pom = (body = "", files: Files = {}) => ({ "pom.xml": xml(body), ...files });
const properties = (values: Record<string, string>) =>
  `<properties>${Object.entries(values)
    .map(([name, value]) => `<${name}>${value}</${name}>`)
    .join("\n")}</properties>`;
const java = (version: string) => properties({ "java.version": version });
const reference = (name: string) => `\${${name}}`;
const boot = (version: string) =>
  `<parent><groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-parent</artifactId><version>${version}</version></parent>`;
const plugin = (name: string, options: string) =>
  `<plugin><artifactId>${name}</artifactId><configuration>${options}</configuration></plugin>`;
const profile = (body: string) => `<profiles><profile>${body}</profile></profiles>`;
const gradle = (script: string, files: Files = {}) => ({ "build.gradle.kts": script, ...files });
const wrapperProperties = (version: string) => ({
  "gradle/wrapper/gradle-wrapper.properties": `#distributionUrl=gradle-2.0-bin.zip\r\ndistributionUrl=https\\://example.com/gradle-${version}-bin.zip\r\n`,
});
const wrapper = (version: string) => ({ ...wrapperProperties(version), "gradle/wrapper/gradle-wrapper.jar": "" });
const catalog = (text: string) => ({ "gradle/libs.versions.toml": `[versions]\n${text}` });

describe("the version of Java", () => {
  test.each<[string, Files]>([
    ["21", pom()],
    ["17", pom(java("\n\t17\n"))],
    ["8", pom(java("1.8"))],
    ["8", pom(properties({ "maven.compiler.source": "1.7" }))],
    ["11", pom(properties({ "maven.compiler.release": "8" }))],
    ["17", pom(java("14"))],
    ["23", pom(java("23"))],
    ["25", pom(properties({ "maven.compiler.target": reference("a"), a: reference("b"), b: "25" }))],
    ["21", pom(properties({ "java.version": reference("java.version") }))],
    ["11", pom(plugin("maven-compiler-plugin", "<release>11</release>") + plugin("other", "<source>25</source>"))],
    ["17", pom(`<!-- ${java("25")} -->${java("17")}`)],
    ["17", pom(`<description><![CDATA[ <!-- ${java("25")} ]]></description>${java("<![CDATA[17]]>")}<!-- -->`)],
    ["17", pom(`<properties/>${profile(java("25"))}${java("17")}`)],
    ["25", pom(profile(`<activeByDefault>true</activeByDefault>${java("25")}`) + java("17"))],
    ["17", { "pom.xml": Buffer.from(`\uFEFF${xml(java("17"))}`, "utf16le") }],
    ["17", { "pom.xml": Buffer.from(xml(`<name>Café</name>\r\n${java("17")}`), "latin1") }],
    [
      "17",
      pom("<modules><module>a</module></modules>", { "a/pom.xml": xml(java("17")), "b/pom.xml": xml(java("25")) }),
    ],
    ["17", pom(boot("3.5.16") + properties({ "maven.compiler.source": "11" }))],
    ["8", pom(boot("1.5.22.RELEASE"))],
    ["11", pom(boot("2.3.4.RELEASE"))],
    ["17", pom("<dependency><artifactId>lombok</artifactId><version>1.18.24</version></dependency>")],
    ["17", pom(java("1.8"), { "system.properties": "# java.runtime.version=25\r\njava.runtime.version=17\r\n" })],
    ["11", pom("", { ".java-version": "temurin64-11.0.2\n" })],
    ["25", pom("", { ".sdkmanrc": "java=25.0.1-tem" })],
    ["17", pom("", { ".tool-versions": "java temurin-17.0.9+9" })],
    ["17", gradle("java { toolchain { languageVersion.set(JavaLanguageVersion.of(17)) } }")],
    ["17", gradle("kotlin {\n  jvmToolchain(\n    17\n  )\n}")],
    ["8", gradle("java.sourceCompatibility = JavaVersion.VERSION_1_8")],
    ["11", { "build.gradle": "sourceCompatibility = targetCompatibility = '11'" }],
    ["17", gradle('url("https://a/*") // jvmToolchain(25)\njvmToolchain(17)\n/* jvmToolchain(25) */')],
    ["17", gradle("val jdk = 17\njvmToolchain(jdk)")],
    ["17", gradle('jvmToolchain(property("javaVersion").toInt())', { "gradle.properties": "javaVersion=17" })],
    ["25", gradle("jvmToolchain(libs.versions.jdk.get().toInt())", catalog('jdk = "25"'))],
    ["25", gradle("jvmToolchain(libs.versions.java.target.get().toInt())", catalog('java-target = "25"'))],
    ["25", gradle("", { "buildSrc/src/main/kotlin/shop.java-conventions.gradle.kts": "jvmToolchain(25)" })],
    ["11", gradle('id("org.springframework.boot") version "2.5.4"')],
    ["11", gradle("", catalog('b = "2.5.4"\n[plugins]\nb = { id = "org.springframework.boot", version.ref = "b" }'))],
    ["17", { "build.gradle": "compileOnly 'org.projectlombok:lombok:1.18.24'" }],
    ["17", gradle('kotlin("jvm") version "1.8.22"')],
    ["11", gradle("", wrapper("6.8"))],
    ["17", gradle("", wrapper("8.4"))],
    ["21", gradle("", wrapper("8.14.3"))],
  ])("is %s (%#)", (version, files) => expect(generate(files).detected.version).toBe(version));

  test("stays until the project names another", () => {
    const detected = { language: "java", version: "17" } as const;
    expect(generate(pom(), { detected }).detected.version).toBe("17");
    expect(generate(pom(java("21")), { detected }).detected.version).toBe("21");
  });
});

test.each<[string, Files]>([
  ["maven:3.9-eclipse-temurin-21 eclipse-temurin:21-jre", pom("", { mvnw: "#!/bin/sh\r\n" })],
  ["gradle:8-jdk21 eclipse-temurin:21-jre", gradle("")],
  ["gradle:7-jdk17 eclipse-temurin:17-jre", gradle("", wrapperProperties("7.6"))],
  ["eclipse-temurin:17-jdk eclipse-temurin:17-jre", gradle("", wrapper("7.6"))],
  ["gradle:9-jdk25 eclipse-temurin:25-jre", gradle("jvmToolchain(25)", wrapper("8.14"))],
  [
    "eclipse-temurin:11-jdk eclipse-temurin:17-jdk eclipse-temurin:11-jre",
    gradle("jvmToolchain(11)", wrapper("9.1.0")),
  ],
  [
    "node:24-slim gradle:8-jdk21 eclipse-temurin:21-jre",
    gradle("", { "package.json": '{"scripts":{"build":"vite"}}' }),
  ],
  ["gradle:8-jdk21 eclipse-temurin:21-jre", gradle("", { "package.json": '{"scripts":{"start":"node a"}}' })],
  [
    "maven:3.9-eclipse-temurin-21 eclipse-temurin:21-jre",
    pom(plugin("frontend-maven-plugin", ""), { "package.json": '{"scripts":{"build":"vite"}}' }),
  ],
])("the images are %s (%#)", (images, files) => expect(imagesOf(files)).toBe(images));

const main = (code: string) => pom("", { "src/main/java/shop/Shop.java": `public static void main() { ${code} }` });
const config = (name: string, text: string) =>
  pom(boot("3.5.16"), { [`src/main/resources/application.${name}`]: text });

test.each<[string, Files]>([
  ["-jar app.jar", gradle('plugins { application; id("org.springframework.boot") }')],
  ["-jar app.jar", gradle('implementation("a:application-insights:1")')],
  ['CMD ["./start-app"]', gradle("plugins {\n  application\n}")],
  ['CMD ["./start-app"]', { "build.gradle": "apply plugin: 'application'" }],
  ["exec java $JAVA_OPTS -jar target/*.jar", pom("", { Procfile: "web: java $JAVA_OPTS -jar target/*.jar" })],
  ["ln -sfn $1 app.jar", pom("", { Procfile: "web: java -jar target/a.jar\nworker: java -cp /app/app.jar Worker" })],
  ["EXPOSE 7070", main("Javalin.create().start(7070);")],
  ["EXPOSE 8000", main('\n// port(4567);\nHttpServer.create(new InetSocketAddress("0.0.0.0", 8000), 0);')],
  ["EXPOSE 8080", main('start(System.getenv("PORT")); connect(port = 9200)')],
  ["EXPOSE 8080", config("properties", "server.port=8081")],
  ["SERVER_FORWARD_HEADERS_STRATEGY=native", config("yml", "")],
  ["-s settings.xml", pom("", { "settings.xml": "" })],
  ["-Pproduction", pom(`<groupId>com.vaadin</groupId>${profile("<id>production</id>")}`)],
])("the Dockerfile has %s (%#)", (text, files) => expect(generate(files).dockerfile).toContain(text));

test("the start command follows a change to Gradle's application plugin", () => {
  const { detected } = generate(gradle(""));
  expect(generate(gradle("application { }"), { detected }).detected.start?.command).toBe("./start-app");
});

test("the owner's settings win", () => {
  expect(generate(config("yml", "server:\n  forward-headers-strategy: framework")).dockerfile).not.toContain("FORWARD");
  expect(generate(config("yml", ""), { variables: { SERVER_PORT: "9000" } }).dockerfile).toContain("EXPOSE 9000");
  expect(generate(pom(), { startCommand: "java -jar target/a.jar" }).dockerfile).not.toContain("find-program");
});

test("a token of settings.xml reaches only the build stage", () => {
  const files = pom("", { "settings.xml": `<password>${reference("env.TOKEN")}</password>` });
  const [build, image] = generate(files, { variables: { TOKEN: "a" } }).dockerfile.split("FROM eclipse-temurin");
  expect(build).toMatch(/ARG TOKEN.*rm -rf settings\.xml/s);
  expect(image).not.toContain("TOKEN");
});

test("a database in memory is warned of", () => {
  const { notes } = generate(config("properties", "spring.datasource.url=jdbc:h2:mem:shop"));
  expect(textsOf(notes).join()).toContain("lost at each restart");
});

test("H2's console and stack traces are off, unless the owner sets the project's own variable", () => {
  const { dockerfile } = generate(config("properties", `spring.h2.console.enabled=${reference("H2:true")}`));
  expect(dockerfile).toContain(`ENV SPRING_H2_CONSOLE_ENABLED='${reference("H2:false")}'`);
  expect(dockerfile).toContain("ENV SERVER_ERROR_INCLUDE_STACKTRACE=never");
  expect(dockerfile).toContain("ENV SPRING_WEB_ERROR_INCLUDE_STACKTRACE=never");
  expect(generate(config("properties", "")).dockerfile).toContain("ENV SPRING_H2_CONSOLE_ENABLED=false");
});

const include = "management.endpoints.web.exposure.include";

test.each<[string | undefined, Files]>([
  [undefined, config("properties", "a=b")],
  ["health,info,metrics,prometheus", config("yaml", 'management.endpoints.web:\n  exposure:\n    include: "*"')],
  ["health", config("yml", "management.endpoints.web.exposure:\r\n  include:\r\n    - health\r\n    - env")],
  ["info,prometheus", config("yml", `${include}: [prometheus, heapdump, info]`)],
  ["health,metrics", config("properties", `${include}[0]=health\n${include}[1]=metrics\n${include}[2]=env`)],
  ["none", config("properties", `${include}=env,loggers`)],
  ["health", config("yml", `a: b\n---\nspring.config.activate.on-profile: dev\n${include}: "*"`)],
])("Actuator exposes %s (%#)", (expected, files) => {
  const variables = { MANAGEMENT_ENDPOINTS_WEB_EXPOSURE_INCLUDE: "info" };
  expect(/EXPOSURE_INCLUDE=(.*)/.exec(generate(files, { variables }).dockerfile)?.[1]).toBe(expected);
});

test.each<[string, Files]>([
  ["pom.xml is not valid XML", { "pom.xml": "<project><!-- </project>" }],
  ["needs a server such as Tomcat", pom("<packaging>war</packaging>")],
  ["the image has no Maven", pom("", { Procfile: "web: ./mvnw spring-boot:run" })],
])("fails with: %s", (message, files) => expect(() => generate(files)).toThrow(message));

test.each(["settings.gradle", "settings.gradle.kts"])("%s alone marks a project, as after gradle init", (name) => {
  const { detected } = generate({ [name]: 'include("app")', "app/build.gradle.kts": "plugins {\n  application\n}" });
  expect(detected).toMatchObject({ language: "java", start: { command: "./start-app" } });
});

const resources = (build: string, files: Files) =>
  pom(build, Object.fromEntries(Object.entries(files).map(([name, text]) => [`src/main/resources/${name}`, text])));
const spring = (text: string, others: Files = {}) =>
  resources(`${boot("3.5.16")}<artifactId>spring-boot-starter-data-jpa</artifactId>`, {
    "application.properties": text,
    ...others,
  });
const quarkus = (text: string) => resources("<groupId>io.quarkus</groupId>", { "application.properties": text });
const micronaut = (files: Files) => resources("<groupId>io.micronaut</groupId>", files);
const ddl = "spring.jpa.hibernate.ddl-auto";

const dev = { "application-dev.properties": `${ddl}=create` };
const fromVariable = (byDefault: string) => reference(`DDL:${byDefault}`);
const withPostgres = (files: Files, variables = {}) => generate(files, { databases: { postgres: "" }, variables });
const withDependency = (text: string, files: Files) => ({ ...files, "pom.xml": xml(boot("3.5.16") + text) });
const script = (name: string) => `spring.sql.init.mode=always\nspring.sql.init.schema-locations=classpath*:${name}`;
const drop = "DROP TABLE IF EXISTS a;";

test.each<[string, string, Files, Record<string, string>?]>([
  ["update", "KeptTables", spring(`${ddl}=create-drop\r\n`)],
  ["update", "KeptTables", spring("", { "application.yml": "spring:\n  jpa:\n    hibernate:\n      ddlAuto: create" })],
  ["update", "KeptTables", spring("", { "application.yml": "spring.jpa: { hibernate: { ddl-auto: 'create' } }" })],
  ["update", "KeptTables", spring("spring.jpa.properties.hibernate.hbm2ddl.auto=create")],
  ["update", "KeptTables", spring(`a=b\n#---\nspring.config.activate.on-profile=!prod\n${ddl}=create`)],
  ["update", "KeptTables", spring("spring.profiles.active=@activatedProperties@", dev)],
  ["update", "KeptTables", spring("", { "config/application.properties": `${ddl}=create` })],
  ["update", "KeptTables", spring("spring.config.import=db.properties", { "db.properties": `${ddl}=create` })],
  ["update", "KeptTables", spring(`${ddl}=@ddl@`)],
  ["update", "KeptTables", quarkus("quarkus.hibernate-orm.database.generation=drop-and-create")],
  ["update", "KeptTables", quarkus("%prod.quarkus.hibernate-orm.schema-management.strategy=drop-and-create")],
  ["update", "KeptTables", spring(`${ddl}=${reference("shop.ddl")}\nshop.ddl=create`)],
  ["none", "", quarkus("%dev.quarkus.hibernate-orm.schema-management.strategy=drop-and-create")],
  ["none", "", withDependency("<artifactId>flyway-core</artifactId>", spring("", dev))],
  ["update", "", spring(`${ddl}=update`, dev)],
  ["validate", "NoTables", spring(`${ddl}=validate`, dev)],
  [`'${fromVariable("update")}'`, "KeptTables", spring(`${ddl}=${fromVariable("create")}`)],
  [`'${fromVariable("update")}'`, "NoTables", spring(`${ddl}=${fromVariable("create")}`), { DDL: "validate" }],
  ["update", "", spring(`${ddl}=${reference("SPRING_JPA_HIBERNATE_DDL_AUTO:update")}`, dev)],
  ["", "DropsTables", spring(`${ddl}=${fromVariable("validate")}`), { DDL: "create" }],
  ["", "DropsTables", spring(""), { SPRING_JPA_HIBERNATE_DDL_AUTO: "create" }],
  ["", "", spring(`#${ddl}=create\n${ddl}=update # or ddl-auto: create`)],
  ["", "DropsTables", spring("spring.sql.init.mode=always", { "schema.sql": drop })],
  ["", "DropsTables", spring(`db=h2\n${script(`db/${reference("db")}/schema.sql`)}`, { "db/h2/schema.sql": drop })],
  ["", "", spring(script("db/pg/schema.sql"), { "db/h2/schema.sql": drop })],
  ["", "DropsTables", spring(`${ddl}=update`, { "schema.sql": drop })],
  ["", "DropsTables", spring("spring.liquibase.drop-first=true\nspring.jpa.generate-ddl=true")],
  ["", "DropsTables", quarkus("quarkus.flyway.clean-at-start=true")],
  ["", "", quarkus("%dev.quarkus.flyway.clean-at-start=true\nquarkus.flyway.clean-at-start=false")],
  ["", "DropsTables", quarkus("quarkus.liquibase.clean-at-start=true")],
  ["", "DropsTables", micronaut({ "application.properties": "jpa.default.properties.hibernate.hbm2ddl.auto=create" })],
  ["", "DropsTables", micronaut({ "application.yml": "datasources:\n  default:\n    schema-generate: CREATE_DROP" })],
  ["", "DropsTables", micronaut({ "hibernate.properties": "hibernate.hbm2ddl.auto=create-drop" })],
  ["", "", micronaut({ "application.properties": "datasources.default.schema-generate=CREATE" })],
  [
    "",
    "",
    micronaut({ "application.properties": "datasources.default.schema-generate=CREATE_DROP" }),
    { DATASOURCES_DEFAULT_SCHEMA_GENERATE: "NONE" },
  ],
  ["", "NoTables", spring("")],
  ["", "NoTables", spring(`${ddl}=none`)],
])("no profile drops tables: the image has %p, with the note %p (%#)", (...row) => {
  const [value, code, files, variables] = row;
  const { notes: ofFiles, dockerfile } = withPostgres(files, variables);
  const notes = [...ofFiles, ...frameworkNotes({ dockerfile: { text: dockerfile }, variables })];
  expect(/^ENV \w+(?:DDL_AUTO|GENERATION|_MANAGEMENT_STRATEGY)=(.*)/m.exec(dockerfile)?.[1] ?? "").toBe(value);
  expect(notes.flatMap((note) => (note.code.endsWith("Tables") ? note.code : [])).join()).toBe(code);
});

test.each([
  ["schema.sql", drop, false],
  ["db/h2/schema.sql", drop, false],
  ["schema.sql", "CREATE TABLE a ();", true],
])("running %s with %p is advised, and its variable is safe: %p", (path, sql, isSafe) => {
  const { notes, dockerfile: text } = withPostgres(spring("", { [path]: sql }));
  expect(textsOf(notes).join().includes("mode=always")).toBe(isSafe);
  const ofVariable = frameworkNotes({ dockerfile: { text }, variables: { SPRING_SQL_INIT_MODE: "always" } });
  if (path === "schema.sql") expect(ofVariable.map(({ code }) => code)).toEqual(isSafe ? [] : ["DropsTables"]);
});

const h2 = "<artifactId>h2</artifactId>";
const [inMemory, inFile] = ["mem:db", "./data/db"].map((name) => `spring.datasource.url=jdbc:h2:${name}`);
const volumes = { "/app/data": "data" };

test.each<[boolean, Files, Omit<ConversionSettings, "files">]>([
  [true, spring(`${inMemory}`), { volumes }],
  [true, spring(`${inMemory}`), { databases: { redis: "" } }],
  [true, withDependency(h2, spring("")), {}],
  [false, withDependency(`${h2}<scope>test</scope>`, spring("")), {}],
  [false, withDependency(h2, spring("")), { databases: { postgres: "" } }],
  [false, spring(`${inFile}`), { volumes }],
])("an embedded database gets a warning: %p (%#)", (warns, files, settings) => {
  expect(generate(files, settings).notes.some(({ code }) => code === "EmbeddedDatabase")).toBe(warns);
});

test("only the versions of Java that may miss the memory limit are told it", () => {
  const isTold = (version: string) => generate(pom(java(version))).dockerfile.includes("-XX:MaxRAM=$limit");
  expect(["21", "22", "23", "24", "25"].filter(isTold)).toEqual(["22", "23", "24"]);
});

test("a build that calls Node.js 25 or later gets libatomic", () => {
  const body =
    "<build><plugins><plugin><configuration><executable>npm</executable></configuration></plugin></plugins></build>";
  const hasLibrary = (node: string) =>
    generate(pom(body, { "package.json": "{}", ".nvmrc": node })).dockerfile.includes("libatomic1");
  expect(["24", "26"].filter(hasLibrary)).toEqual(["26"]);
});
