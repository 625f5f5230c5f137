/** Java projects without a Dockerfile. They are written by hand, because their generators are web services. */
import type { Framework } from "./projects.ts";

/** Returns a shell script that writes the files. */
const write = (files: Readonly<Record<string, string>>) =>
  Object.entries(files)
    .map(([path, text]) => `mkdir -p $(dirname ${path}); cat >${path} <<'END'\n${text}\nEND`)
    .join("\n");

const artifact = (name: string, more = "") => {
  const [group, id, version] = name.split(":");
  return `<groupId>${group}</groupId><artifactId>${id}</artifactId>${version ? `<version>${version}</version>` : ""}${more}`;
};
const dependencies = (...names: string[]) =>
  `<dependencies>${names.map((name) => `<dependency>${artifact(name)}</dependency>`).join("\n")}</dependencies>`;
const plugin = (name: string, more = "") =>
  `<build><plugins><plugin>${artifact(name, more)}</plugin></plugins></build>`;
const pom = (name: string, ...parts: string[]) =>
  `<project><modelVersion>4.0.0</modelVersion>${artifact(`shop:${name}:1.0`)}\n${parts.join("\n")}</project>`;
const release = "<properties><maven.compiler.release>21</maven.compiler.release></properties>";

const boot = "org.springframework.boot";
const springApp = (members = "") => `package shop;
  import org.springframework.web.bind.annotation.*;
  @org.springframework.boot.autoconfigure.SpringBootApplication @RestController public class App {
    public static void main(String[] args) { org.springframework.boot.SpringApplication.run(App.class, args); }
    @GetMapping("/") String home(jakarta.servlet.http.HttpServletRequest request) { return "Hello, " + request.getRequestURL(); }
    ${members}
  }`;
const plainApp = (text: string) => `package shop;
  public class App { public static void main(String[] args) throws Exception {
    var server = com.sun.net.httpserver.HttpServer.create(new java.net.InetSocketAddress(7070), 0);
    server.createContext("/", exchange -> {
      exchange.sendResponseHeaders(200, 0); exchange.getResponseBody().write((${text}).getBytes()); exchange.close(); });
    server.start();
  } }`;
const failingTest = "package shop; class AppTest { does not compile }";
const app = "src/main/java/shop/App.java";

export const javaProjects: readonly Framework[] = [
  {
    name: "maven-modules",
    language: "node",
    make: write({
      "pom.xml": pom(
        "all",
        "<packaging>pom</packaging><modules><module>lib</module><module>web</module></modules>",
        release,
      ),
      "settings.xml": "<settings><servers><server><id>a</id><password>made-up</password></server></servers></settings>",
      "lib/pom.xml": pom("lib", release),
      "lib/src/main/java/shop/Lib.java":
        'package shop; public class Lib { public static String name() { return "jar"; } }',
      "web/pom.xml": pom(
        "web",
        release + dependencies("shop:lib:1.0"),
        plugin(
          "org.apache.maven.plugins:maven-shade-plugin:3.6.2",
          `<executions><execution><goals><goal>shade</goal></goals><configuration><transformers>
          <transformer implementation="org.apache.maven.plugins.shade.resource.ManifestResourceTransformer">
          <mainClass>shop.App</mainClass></transformer></transformers></configuration></execution></executions>`,
        ),
      ),
      [`web/${app}`]: plainApp('"Hello, " + Lib.name() + ", settings: " + new java.io.File("settings.xml").exists()'),
      "web/src/test/java/shop/AppTest.java": failingTest,
    }),
    prints: /Java 21 with Maven\./,
    pages: { "/": /Hello, jar, settings: false/ },
  },
  {
    name: "gradle-application",
    language: "node",
    make: write({
      "settings.gradle.kts": 'rootProject.name = "shop"',
      "gradle.properties": "org.gradle.jvmargs=-Xmx4g\ntoken=made-up",
      "gradle/libs.versions.toml": '[versions]\njava = "21"\n[libraries]\ngson = "com.google.code.gson:gson:2.11.0"',
      "build.gradle.kts": `plugins { application }
        repositories { mavenCentral() }
        dependencies { implementation(libs.gson) }
        java { toolchain { languageVersion = JavaLanguageVersion.of(libs.versions.java.get()) } }
        application { mainClass = "shop.App" }`,
      [app]: plainApp('"Hello, " + new com.google.gson.Gson().toJson(new java.io.File("gradle.properties").exists())'),
    }),
    prints: /Java 21 with Gradle\..*start-app/s,
    pages: { "/": /Hello, false/ },
  },
  {
    name: "spring-boot",
    language: "node",
    make: write({
      "pom.xml": pom(
        "shop",
        `<parent>${artifact(`${boot}:spring-boot-starter-parent:3.5.16`)}</parent>`,
        "<properties><java.version>21</java.version></properties>",
        dependencies(
          `${boot}:spring-boot-starter-web`,
          `${boot}:spring-boot-starter-jdbc`,
          "org.postgresql:postgresql",
        ),
        plugin(`${boot}:spring-boot-maven-plugin`),
      ),
      "src/main/resources/application.properties":
        "server.port=8081\nspring.datasource.url=jdbc:postgresql://localhost/a",
      [app]:
        springApp(`@org.springframework.beans.factory.annotation.Autowired org.springframework.jdbc.core.JdbcTemplate db;
        @GetMapping("/db") String db() { return db.queryForObject("select version()", String.class); }`),
    }),
    flags: ["--with", "postgres"],
    images: { "postgres:17-trixie": "postgres:17" },
    prints: /Java 21 with Maven and Spring Boot/,
    pages: { "/": /Hello, http:\/\/spring-boot.home.arpa\//, "/db": /PostgreSQL/ },
  },
  {
    name: "spring-boot-gradle",
    language: "node",
    make: write({
      "settings.gradle": "rootProject.name = 'shop'",
      "build.gradle": `buildscript {
          repositories { mavenCentral() }
          dependencies { classpath '${boot}:spring-boot-gradle-plugin:3.5.16' }
        }
        apply plugin: 'java'
        apply plugin: '${boot}'
        java.sourceCompatibility = JavaVersion.VERSION_21
        repositories { mavenCentral() }
        dependencies { implementation '${boot}:spring-boot-starter-web:3.5.16' }`,
      [app]: springApp(),
      "src/test/java/shop/AppTest.java": failingTest,
    }),
    prints: /Java 21 with Gradle and Spring Boot/,
    pages: { "/": /Hello, http/ },
  },
  {
    name: "quarkus",
    language: "node",
    make: write({
      "pom.xml": pom(
        "shop",
        release,
        `<dependencyManagement><dependencies><dependency>
        ${artifact("io.quarkus:quarkus-bom:3.33.2", "<type>pom</type><scope>import</scope>")}
        </dependency></dependencies></dependencyManagement>`,
        dependencies("io.quarkus:quarkus-rest"),
        plugin(
          "io.quarkus:quarkus-maven-plugin:3.33.2",
          "<extensions>true</extensions><executions><execution><goals><goal>build</goal></goals></execution></executions>",
        ),
      ),
      [app]: `package shop;
        import jakarta.ws.rs.*;
        @Path("/") public class App {
          @GET public String home(jakarta.ws.rs.core.UriInfo uri) { return "Hello, " + uri.getBaseUri(); }
        }`,
    }),
    flags: ["--port", "9000"],
    prints: /Java 21 with Maven and Quarkus/,
    pages: { "/": /Hello, http:\/\/quarkus.home.arpa/, "/q/dev-ui": 404 },
  },
];
