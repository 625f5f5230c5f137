/** Reads application.properties and its YAML form, and warns of the settings that would hurt in production. */
import { type Note, noteOf } from "../../../../wherry_api/deploy/note.ts";
import type { Project } from "../recipe.ts";

type Config = Map<string, string>;

function parseDocument(document: string, isYaml: boolean): Config {
  const config: Config = new Map();
  let parents: { indent: number; key: string }[] = [];
  for (const [, { length: indent } = "", key = "", value = ""] of document.matchAll(
    /^([ \t]*)["']?([%\w.,-]+)["']?[ \t]*[:=](.*)/gm,
  )) {
    parents = [...parents.filter((parent) => parent.indent < indent && isYaml), { indent, key }];
    config.set(parents.map((parent) => parent.key).join("."), value.replace(/ #.*|["']|\$\{[\w.]+:|\}/g, "").trim());
  }
  return config;
}

/** Returns the settings of the active profiles by their dotted names, with each placeholder's default. */
export function applicationConfig({ paths, read, settings }: Project, isQuarkus: boolean): Config {
  const documents = paths.flatMap((path) => {
    const [name, ofFile] = /src\/main\/resources\/application(?:-([\w-]+))?\.(?:properties|ya?ml)$/.exec(path) ?? [];
    return ((name && read(path)?.split(/^#?---\s*$/m)) || []).map((text) => {
      const config = parseDocument(text, path.endsWith("ml"));
      const profiles = config.get("spring.config.activate.on-profile") || config.get("spring.profiles") || ofFile;
      return { profiles, entries: [...config] };
    });
  });
  const common = new Map(documents.flatMap(({ profiles, entries }) => (profiles ? [] : entries)));
  const [activeKey, byDefault] = isQuarkus ? ["quarkus.profile", "prod"] : ["spring.profiles.active", "default"];
  const active = (settings.variables?.[variableOf(activeKey)] || common.get(activeKey) || byDefault).split(/[, ]+/);
  const isActive = (profiles = "") => profiles.split(/[^\w!-]+/).some((one) => active.includes(one));
  const entries = [...common, ...documents.flatMap((one) => (isActive(one.profiles) ? one.entries : []))];
  const ofQuarkus = entries.flatMap(([key, value]): [string, string][] => {
    const [, profiles, name = ""] = /^%([^.]+)\.(.+)/.exec(key) ?? [];
    return isActive(profiles) ? [[name, value]] : [];
  });
  return new Map([...entries, ...ofQuarkus]);
}

/** The variable that overrides a setting. */
export const variableOf = (key: string) => key.toUpperCase().replace(/\W/g, "_");

const exposures = [
  ["spring.h2.console.enabled", /^true$/i, "false", "H2's console is on"],
  ["server.error.include-stacktrace", /^(always|on.param)$/i, "never", "error pages show stack traces"],
  ["management.endpoints.web.exposure.include", /\*|heapdump|env/, "health", "Actuator shows the app's internals"],
  ["spring.profiles.active", /\b(dev|development|local)\b/, "prod", "the app runs with its development profile"],
] as const;

export function configNotes({ settings }: Project, config: ReadonlyMap<string, string>): (Note | false)[] {
  const valueFor = (key: string) => settings.variables?.[variableOf(key)] ?? config.get(key) ?? "";
  const embedded = ["spring.datasource.url", "quarkus.datasource.jdbc.url"].find((key) =>
    /jdbc:(h2|hsqldb|derby):(mem|(file:)?[.~])/.test(valueFor(key)),
  );
  return [
    ...exposures.map(
      ([key, pattern, off, effect]) =>
        pattern.test(valueFor(key)) &&
        noteOf`JavaDebug: ${effect}, because of ${key}. To change that, add -e ${variableOf(key)}=${off}`,
    ),
    embedded !== undefined &&
      !Object.values(settings.databases ?? {}).length &&
      Object.keys(settings.volumes ?? {}).length === 0 &&
      noteOf`EmbeddedDatabase: ${embedded} names a database inside the container, which is lost at each restart. Add --with postgres and its driver, or keep the database's file in a volume`,
  ];
}
