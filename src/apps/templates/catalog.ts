/** Describes templates. It parses no YAML, because a server does that only in a child process. */
import { z } from "zod";
import { coolifyGeneratorOf, refersToDomain } from "../compose/project/coolify.ts";
import { headerOf, plainText, withTemplateName } from "../compose/project/header.ts";
import { mainDomainOf } from "../compose/project/main_domain.ts";
import { StoredFile } from "../model/settings/definition.ts";
import { gitea } from "./built_in/gitea.ts";
import { nodeRed } from "./built_in/node_red.ts";
import { wordpress } from "./built_in/wordpress.ts";
import { composePath, type Template } from "./protocol.ts";

export const StoredTemplate = z.object({
  name: z.string(),
  files: z.array(StoredFile),
  problem: z.string().optional(),
});
export type StoredTemplate = z.infer<typeof StoredTemplate>;

export const builtInTemplates: readonly StoredTemplate[] = Object.entries({
  wordpress,
  gitea,
  "node-red": nodeRed,
}).map(([name, text]) => ({ name, files: [{ path: composePath, text }] }));

export function describeTemplate({ name: ownName, files, problem }: StoredTemplate, repository?: string): Template {
  const name = repository === undefined ? ownName : `${repository}/${ownName}`;
  const text = withTemplateName(name, files.find(({ path }) => path === composePath)?.text ?? "");
  const header = headerOf(text);
  const required = requiredVariablesIn(text);
  return {
    name,
    appName: ownName.replace(/[._]/g, "-"),
    description: header.get("description") ?? header.get("slogan") ?? "",
    tags: (header.get("tags") ?? "").split(",").flatMap((tag) => tag.trim() || []),
    documentation: /^https?:\/\/\S+$/.exec(header.get("documentation") ?? "")?.[0],
    testedWith: header.get("tested-with"),
    problem,
    needsDomain: mainDomainOf(text) !== undefined,
    required,
    needs: needsOf(text, required),
    files: files.map((file) => (file.path === composePath ? { path: composePath, text } : file)),
  };
}

const accessPatterns = {
  "the server's Docker socket": /docker\.sock["']?:|source:.*docker\.sock/,
  "privileges on the server":
    /^ +(privileged: ["']?true|(network_mode|pid|ipc): ["']?host|devices:|memlock:|- ["']?(seccomp|apparmor)[:=]|- ["']?(ALL|(SYS|NET|IPC)_(?!BIND|CHROOT)[A-Z]+)\b)/m,
  "files of the server": /^ +- ["']?\/(dev(?!\/urandom)|proc|sys|lib|run(?!.*\.sock))\b.*:\//m,
  "ports of the server": /^ +ports:/m,
};

/** A forecast from the text, for choosing a template. What a deploy really asks is decided from its objects. */
function needsOf(text: string, required: Template["required"]): string[] {
  const code = text.replace(/^[ \t]*#.*/gm, "").replace(/^ +cap_drop:(\n +- .*)+/gm, "");
  const main = mainDomainOf(text)?.names ?? [];
  const domains = code.match(/(?<=^[ \t-]{1,40}["']?)SERVICE_(URL|FQDN)_[\w-]+(?=(=\/.*|:)?["']?[ \t]*$)/gm) ?? [];
  const names = required.map(({ name }) => name);
  return [
    ...(names.length === 0 ? [] : [names.length > 2 ? `${names.length} variables` : names.join(" and ")]),
    ...(domains.some((name) => !main.includes(name) && (main.length === 0 || refersToDomain(code, name)))
      ? ["further domains"]
      : []),
    ...Object.entries(accessPatterns).flatMap(([need, pattern]) => (pattern.test(code) ? need : [])),
  ];
}

/** Coolify's templates leave optional variables without a default, so only ${NAME:?HINT} counts as required. */
function requiredVariablesIn(text: string): Template["required"] {
  const references = text.replace(/^[ \t]*#.*/gm, "").matchAll(/\$\$|\$\{([A-Za-z_]\w{0,100}):?\?([^}]{0,300})/g);
  const isGenerated = (name: string) => coolifyGeneratorOf(name) !== undefined || /^SERVICE_(URL|FQDN)_/.test(name);
  const hints = new Map<string, string>();
  for (const [, name, hint = ""] of references)
    if (name !== undefined && !isGenerated(name) && !hints.get(name)) hints.set(name, plainText(hint));
  return [...hints].slice(0, 50).map(([name, hint]) => ({ name, hint }));
}
