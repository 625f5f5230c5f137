/** Reads application.properties and its YAML form, and warns of the settings that would hurt in production. */
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { variableOf } from "../../compose/source_code/java_tables.ts";
import type { Project } from "../recipe/recipe.ts";

type Config = Map<string, string>;

function parseDocument(document: string, isYaml: boolean): Config {
  const config: Config = new Map();
  let parents: { indent: number; key: string }[] = [];
  const withJoinedLists = isYaml ? document.replace(/\r?\n[ \t]*- /g, ",") : document;
  for (const [, { length: indent } = "", key = "", index, value = ""] of withJoinedLists.matchAll(
    /^([ \t]*)["']?([%\w.,-]+)(\[\d+\])?["']?[ \t]*[:=](.*)/gm,
  )) {
    parents = [...parents.filter((parent) => parent.indent < indent && isYaml), { indent, key }];
    const name = parents.map((parent) => parent.key).join(".");
    const text = value.replace(/ #.*|["']|^\s*,/g, "").trim();
    config.set(name, index !== undefined && config.has(name) ? `${config.get(name)},${text}` : text);
  }
  return config;
}

/** Returns a setting as the app sees it: a variable outranks the files, and placeholders are filled in. */
export function settingOf({ settings }: Project, config: ReadonlyMap<string, string>, key: string): string {
  const given = (name: string) => settings.variables?.[variableOf(name)] || inFiles(config, name);
  return given(key).replace(/\$\{([\w.-]+):?([^}]*)\}/g, (_, name: string, value: string) => given(name) || value);
}

/** Spring also reads ddlAuto and ddl_auto. */
const relaxed = (key: string) => key.toLowerCase().replace(/[-_]/g, "");

export const inFiles = (config: ReadonlyMap<string, string>, key: string): string =>
  [...config].findLast(([one]) => relaxed(one) === relaxed(key))?.[1] ?? "";

/** Returns the settings by their dotted names. Which profiles are active is a guess, so no data may depend on it. */
export function applicationConfig(project: Project, isQuarkus: boolean): Config {
  const { paths, read } = project;
  const documents = paths.flatMap((path) => {
    const [name, ofFile] = /(?:^|\/)application(?:-([\w-]+))?\.(?:properties|ya?ml)$/.exec(path) ?? [];
    return ((name && read(path)?.split(/^#?---\s*$/m)) || []).map((text) => {
      const config = parseDocument(text, path.endsWith("ml"));
      const profiles = config.get("spring.config.activate.on-profile") || config.get("spring.profiles") || ofFile;
      return { profiles, entries: [...config] };
    });
  });
  const common = new Map(documents.flatMap(({ profiles, entries }) => (profiles ? [] : entries)));
  const [activeKey, byDefault] = isQuarkus ? ["quarkus.profile", "prod"] : ["spring.profiles.active", "default"];
  const active = (settingOf(project, common, activeKey) || common.get("spring.profiles.default") || byDefault).split(
    /[, ]+/,
  );
  const isActive = (profiles = "") => profiles.split(/[^\w!-]+/).some((one) => active.includes(one));
  const entries = [...common, ...documents.flatMap((one) => (isActive(one.profiles) ? one.entries : []))];
  const ofQuarkus = entries.flatMap(([key, value]): [string, string][] => {
    const [, profiles, name = ""] = /^%([^.]+)\.(.+)/.exec(key) ?? [];
    return isActive(profiles) ? [[name, value]] : [];
  });
  return new Map([...entries, ...ofQuarkus]);
}

export function configNotes(
  project: Project,
  config: ReadonlyMap<string, string>,
  buildText: string,
): (Note | false)[] {
  const { databases = {}, volumes = {} } = project.settings;
  const valueFor = (key: string) => settingOf(project, config, key);
  const hasH2 = />h2<\/artifactId>(?!\s*(<version>.*\s*)?<scope>test)|^(?![ \t]*test).*h2database:h2/m.test(buildText);
  const url = valueFor("spring.datasource.url") || valueFor("quarkus.datasource.jdbc.url");
  const isInMemory = url ? /jdbc:(h2|hsqldb|derby):mem/.test(url) : hasH2 && buildText.includes("springframework.boot");
  const isInContainer = /jdbc:(h2|hsqldb|derby):(file:)?[.~]/.test(url) && Object.keys(volumes).length === 0;
  return [
    /\b(dev|development|local)\b/.test(valueFor("spring.profiles.active")) &&
      noteOf`JavaDebug: the app runs with its development profile, because of spring.profiles.active. To change that, add -e SPRING_PROFILES_ACTIVE=prod`,
    (isInMemory || isInContainer) &&
      Object.keys(databases).every((name) => name === "redis") &&
      noteOf`EmbeddedDatabase: the app's database is ${isInMemory ? "in memory" : "inside the container"}, so it is lost at each restart. Add --with postgres and its driver, or keep the database's file in a volume`,
  ];
}
