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
  const older = (text: string) =>
    text.replace("press:7", "press:6").replace("-1.27}", "-1.25}").replace("-5}", "-4.1}");
  expect(commands((text) => text)).toEqual([]);
  expect(commands(older)).toEqual([
    "--template wordpress --allow data:files",
    "--saved-files -e GITEA_VERSION=1.27",
    "--saved-files -e NODE_RED_VERSION=5",
  ]);
  const edited = (text: string) => older(text).replace("mariadb:10", "mariadb:11");
  expect(commands(edited, { GITEA_VERSION: "1.27", NODE_RED_VERSION: "5" })).toEqual(["wherry console"]);
});
