/** Finds the apps from built-in templates whose image gets no more security fixes. */
import { templateFileOf, withTemplateName } from "../../apps/compose/project/header.ts";
import type { AppDefinition } from "../../apps/model/settings/definition.ts";
import type { ProjectRef } from "../../apps/model/settings/saved.ts";
import { builtInTemplates } from "../../apps/templates/catalog.ts";
import { wherryCommand } from "../../health/diagnosis/command_text.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";

/** By template, the ended tags of its first image. Templates follow `latest`, so only older apps have one. */
const endedTags = new Map(
  Object.entries({
    wordpress: {
      pattern: /^[1-6]\b/,
      risk: "anyone can run code on WordPress 6.9.4, the last version of that image (CVE-2026-63030). A new image does not update WordPress itself, whose code is in its volume: first update it on its page /wp-admin/update-core.php",
    },
    gitea: {
      pattern: /^1\b/,
      risk: "in 1.27, anyone who can push can take over an administrator's session (CVE-2026-96594). Before 1.27.1, a public repository lets anyone read Gitea's files (CVE-2026-59774). Take a backup first, because Gitea cannot return to an older version",
    },
    "node-red": { pattern: /^[1-4](\.\d+)?(-|$)/, risk: "holes in Node-RED and Node.js stay open" },
  }),
);

const imagesIn = (text: string) =>
  [...text.matchAll(/^ +image: *["']?([\w./-]+)(?::(?:\$\{(\w+):-)?([\w.-]+))?.*/gm)].map(
    ([line, repository, variable, tag = ""]) => ({ line, repository, variable, tag }),
  );

export function unsupportedImageFindings({ name, namespace }: ProjectRef, definition: AppDefinition): Finding[] {
  const { name: template = "", text = "" } = templateFileOf(definition.files) ?? {};
  const ended = endedTags.get(template);
  const newText = builtInTemplates.find((one) => one.name === template)?.files[0]?.text ?? "";
  const [supported] = imagesIn(newText);
  const image = imagesIn(text).find(({ repository }) => repository === supported?.repository);
  if (ended === undefined || supported === undefined || image === undefined) return [];
  const tag = definition.settings.variables?.[image.variable ?? ""] || image.tag;
  if (!ended.pattern.test(tag)) return [];
  // The command changes only this image, so it keeps the owner's edits and the database's version.
  const isOnlyDifference = text.replace(image.line, () => supported.line) === withTemplateName(template, newText);
  const flags = image.variable
    ? ["--saved-files", "-e", `${image.variable}=${supported.tag}`]
    : isOnlyDifference && ["--template", template, "--allow", "data:files"];
  const advice = flags ? "" : `. In the console, edit its file to use ${image.repository}:${supported.tag}`;
  return [
    {
      id: "ImageUnsupported",
      about: `${namespace}/${name}`,
      severity: "medium",
      finding: `the app ${name} uses the image ${image.repository}:${tag}, which gets no more security fixes${advice}`,
      risk: ended.risk,
      command: flags ? wherryCommand(["deploy", "--name", name, "-n", namespace, ...flags]) : "wherry console",
      autoFixable: false,
    },
  ];
}
