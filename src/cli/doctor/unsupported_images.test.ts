import { expect, test } from "bun:test";
import { builtInTemplates, describeTemplate } from "../../apps/templates/catalog.ts";
import { unsupportedImageFindings } from "./unsupported_images.ts";

test("an app with an unsupported image gets a command that changes only that image", () => {
  const commands = (edit: (text: string) => string, variables = {}) =>
    builtInTemplates.flatMap((template) => {
      const files = [{ path: "compose.yaml", text: edit(describeTemplate(template).files?.[0]?.text ?? "") }];
      const findings = unsupportedImageFindings({ name: "a", namespace: "b" }, { files, settings: { variables } });
      return findings.map(({ command }) => command.replace("wherry deploy --name a -n b ", ""));
    });
  const withTags = (wordpress: string, gitea: string, nodeRed: string) => (text: string) =>
    text
      .replace("press:latest", `press:${wordpress}`)
      .replace("GITEA_VERSION:-latest", `GITEA_VERSION:-${gitea}`)
      .replace("RED_VERSION:-latest", `RED_VERSION:-${nodeRed}`);
  const older = withTags("6", "1.25", "4.1");
  expect(commands((text) => text)).toEqual([]);
  expect(commands(older)).toEqual([
    "--template wordpress --allow data:files",
    "--saved-files -e GITEA_VERSION=latest",
    "--saved-files -e NODE_RED_VERSION=latest",
  ]);
  expect(commands(withTags("7", "1.27", "5"))).toEqual(["--saved-files -e GITEA_VERSION=latest"]);
  const edited = (text: string) => older(text).replace("mariadb:10", "mariadb:11");
  expect(commands(edited, { GITEA_VERSION: "28", NODE_RED_VERSION: "latest" })).toEqual(["wherry console"]);
});
