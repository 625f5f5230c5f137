/** Compares two definitions of an app line by line, for a preview. This module does no I/O. */

import { type DiffLine, lineDiff } from "../../lib/line_diff.ts";
import { imageOfApp } from "../../wherry_api/deploy/image_app.ts";
import { type Note, noteOf } from "../../wherry_api/deploy/note.ts";
import { domainOf } from "../compose/project/coolify.ts";
import { domainTexts, perDomainText, withService } from "../compose/syntax/domain_text.ts";
import { databaseText } from "../model/settings/added_service_text.ts";
import type { AppDefinition, StoredFile } from "../model/settings/definition.ts";
import { hostsOf } from "../model/settings/domains.ts";
import { type AppSettings, type SettingName, settingNames, settingsOf } from "../model/settings/schema.ts";
import { flagWords, settingTable } from "../model/settings/table.ts";
import { volumeText } from "../model/settings/volume_text.ts";
import type { Edit } from "../plan/facts/preview_types.ts";

const maxFilesWithLines = 20;
const maxLines = 200;
const maxLineLength = 500;

/** Lists the changed settings, and then the changed files. */
export function editsOf(before: AppDefinition, after: AppDefinition): Edit[] {
  const settings = shown(lineDiff(settingLines(before), settingLines(after), 0), maskSetting);
  const [main = ""] = hostsOf(after.settings);
  if (hostsOf(before.settings).indexOf(main) > 0) settings.push({ sign: "+", text: `Main domain: ${main}` });
  // An image is shown as a setting, because its owner has written no file.
  const [oldFiles = [], newFiles = []] = [before, after].map(({ files }) => (imageOfApp(files) ? [] : files));
  const [old, wanted] = [oldFiles, newFiles].map((files) => new Map(files.map((file) => [file.path, file])));
  const contentOf = (file: StoredFile | undefined) => file?.text ?? file?.base64;
  const allFiles = [...newFiles, ...oldFiles];
  const paths = [...new Set(allFiles.map(({ path }) => path))];
  const referencesIn = (block: RegExp) =>
    allFiles.flatMap(({ path, text }) => (/\.ya?ml$/.test(path) && text?.match(block)) || []).join();
  const envFiles = referencesIn(/env_file"?:.*(\r?\n[ \t]*- .*)*/g);
  const secretFiles = referencesIn(/^secrets:.*(\r?\n([ \t#].*)?)*/gm);
  const files = paths
    .filter((path) => contentOf(old?.get(path)) !== contentOf(wanted?.get(path)))
    .map((path, index): Edit => {
      const from = old?.get(path);
      const to = wanted?.get(path);
      const action = from === undefined ? "added" : to === undefined ? "removed" : "changed";
      const name = path.slice(path.lastIndexOf("/") + 1);
      const isEnvFile = /(^|\.)env($|\.)/.test(name) || envFiles.includes(name);
      const isHidden =
        secretFiles.includes(name) ||
        /secret|passw|token|credential|\.key$/i.test(name) ||
        [from, to].some((file) => file?.base64 || /PRIVATE KEY-|kind["']?: *["']?Secret\b/.test(file?.text ?? ""));
      if (isHidden || to === undefined || index >= maxFilesWithLines) return { path, action, lines: [] };
      const lines = lineDiff(linesOf(from), linesOf(to), isEnvFile ? 0 : 2);
      return { path, action, lines: shown(lines, isEnvFile ? maskVariable : maskCredentials) };
    });
  return [...(settings.length > 0 ? [{ action: "changed", lines: settings } as const] : []), ...files];
}

/** Lists what `saved` has changed since `running`, except for what the `own` edits change again or take back. */
export function savedEditsOf(running: AppDefinition, saved: AppDefinition, own: readonly Edit[] = []): Edit[] {
  return editsOf(running, saved).flatMap((edit) => {
    const ownLines = own.find(({ path }) => path === edit.path)?.lines ?? [];
    const lines = edit.lines.filter(
      ({ sign, text }) => sign === " " || !ownLines.some((one) => one.sign !== " " && one.text === text),
    );
    return edit.lines.length > 0 && lines.every(({ sign }) => sign === " ") ? [] : { ...edit, lines };
  });
}

/** Names what still serves a domain that has left the settings. `served` are the hostnames after the deploy. */
export function keptDomainNotes(before: AppDefinition, after: AppDefinition, served: readonly string[]): Note[] {
  const values = { ...after.environment, ...after.settings.variables };
  const remaining = [...hostsOf(after.settings), ...Object.keys(after.settings.redirects ?? {})];
  return hostsOf(before.settings)
    .filter((host) => served.includes(host) && !remaining.includes(host))
    .map((host) => {
      const variable = Object.keys(values).find((name) => domainOf(name, values)?.hosts.includes(host));
      const origin = variable ? `the variable ${variable}` : "the Compose file or a variable";
      return noteOf`DomainStays: ${host} stays online, because ${origin} sets it too. To take it offline, remove it there`;
    });
}

const linesOf = (file: StoredFile | undefined) => (file?.text ? file.text.replace(/\r?\n$/, "").split(/\r?\n/) : []);

function shown(lines: readonly DiffLine[], mask: (text: string) => string): DiffLine[] {
  const cut = (text: string) => (text.length > maxLineLength ? `${text.slice(0, maxLineLength)}…` : text);
  const rest = lines.length > maxLines ? [{ sign: " ", text: "… and more lines" } as const] : [];
  return [...lines.slice(0, maxLines).map(({ sign, text }) => ({ sign, text: mask(cut(text)) })), ...rest];
}

/** Any other line may be a part of a value, or a value that is commented out. */
const maskVariable = (line: string) => (line === "" ? "" : `${/^(export )?[A-Z_][A-Z\d_]*=/.exec(line)?.[0] ?? ""}***`);

const credential =
  /((?:pass|secret|token|key|auth|credential|pwd|dsn|salt)[\w.-]{0,40}(?:["']?\s*=>?\s*|["']?:\s+|["'][:,]\s*))(?![\s>{[]|["']?\$\{\w+(?:\}|:?\?))("[^"]*"|'[^']*'|.+?(?=, |$))/gi;

const maskCredentials = (line: string) =>
  line.replace(credential, "$1***").replace(/(:\/\/[^\s:/@]*:)(?!\$\{)[^\s/]+@/g, "$1***@");

const maskSetting = (line: string) =>
  /^(Variable: [^=]*=|Password: [^:]*:)/.exec(line)?.[0].concat("***") ?? maskCredentials(line);

const titles: Partial<Record<SettingName, string>> = {
  host: "Domain",
  tls: "Certificate",
  allowFrom: "Allowed addresses",
  httpsRedirect: "Redirect to HTTPS",
  variables: "Variable",
  databases: "Database",
  memory: "Memory limit",
  cpus: "CPU limit",
};

/** Spells out no default, so that the same settings from two entry points give the same lines. */
function settingLines({ files, settings, environment }: AppDefinition): string[] {
  const { host, hostService, tls, domains, passwords = {}, variables } = settings;
  const values: { [Name in SettingName]?: AppSettings[Name] | string[] } = {
    ...settingsOf(settings),
    host: domainTexts({ host: host && withService(host, hostService), domains }),
    domains: undefined,
    tls: tls === "auto" ? undefined : tls,
    passwords: Object.entries(passwords).flatMap(([key, users]) =>
      users.split("\n").map((user) => perDomainText([key, user])),
    ),
    variables: { ...environment, ...variables },
    volumes: Object.entries(settings.volumes ?? {}).map(volumeText),
    databases: Object.entries(settings.databases ?? {}).map(databaseText),
  };
  const image = imageOfApp(files);
  const lines = settingNames.flatMap((name) => {
    const value = values[name] ?? [];
    const isMap = typeof value === "object" && !Array.isArray(value);
    const texts = isMap ? Object.entries(value).map(perDomainText).sort() : [value].flat();
    return texts.map((text) => `${titles[name] ?? flagWords(settingTable[name])}: ${text === true ? "on" : text}`);
  });
  return image === undefined ? lines : [`Image: ${image}`, ...lines];
}
