import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { parse } from "yaml";
import { commandTable } from "../src/cli/command_table/all.ts";
import { rootPage } from "../src/cli/help/pages.ts";
import { renderHelp } from "../src/cli/help/render.ts";
import { readConfig } from "../src/server/config/read_config.ts";
import { serverHelp, settingsOf } from "../src/server/config/settings.ts";
import { upCommand } from "../src/server/config/up_command.ts";
import { readWitnessConfig, witnessCommand } from "../src/server/config/witness_config.ts";
import {
  cliPath,
  cliReference,
  configurationPath,
  configurationReference,
  documented,
  exampleFile,
  kubectlPath,
  kubectlReference,
} from "./reference_docs.ts";

const sources = (argv: readonly string[]) => ({
  argv,
  environment: {},
  readYaml: () => parse(exampleFile),
  hostName: () => "server1",
  hostAddress: () => "192.0.2.7",
});

test("the references of the commands are up to date: run bun scripts/reference_docs.ts", async () => {
  expect(readFileSync(cliPath, "utf8")).toBe(await cliReference());
  expect(readFileSync(kubectlPath, "utf8")).toBe(await kubectlReference());
});

test("docs/reference/configuration.md is up to date: run bun scripts/reference_docs.ts", () => {
  expect(readFileSync(configurationPath, "utf8")).toBe(configurationReference());
});

test("setting a flag to its documented default changes nothing", () => {
  // The audit flags have no effect without a policy.
  const commands = [
    { command: upCommand, read: readConfig, base: ["--audit-policy-file=/policy.yaml"] },
    { command: witnessCommand, read: readWitnessConfig, base: [] },
  ];
  for (const { command, read, base } of commands) {
    const defaults = read(sources(base));
    for (const { name, default: value } of settingsOf(command)) {
      if (value === undefined) continue;
      const flag = `--${name}=${value.replace("DATA-DIR", defaults.dataDir)}`;
      expect(read(sources([...base, flag])), flag).toEqual(defaults);
    }
  }
});

test("the example configuration file is valid", () => {
  expect(readConfig(sources(["--config=example.yaml"]))).toMatchObject({
    dataDir: "/srv/wherry",
    httpsListenPort: 7443,
    disable: ["ingress", "load-balancer"],
    node: { seccompDefault: true },
  });
});

test("every help page fits a terminal of 80 columns", async () => {
  const pages = [rootPage(), ...(await documented(commandTable)).map(({ page }) => page)];
  const texts = [
    ...pages.map((page) => renderHelp(page, 80)),
    serverHelp(upCommand, 80),
    serverHelp(witnessCommand, 80),
  ];
  expect(texts.flatMap((text) => text.split("\n")).filter((line) => line.length > 80)).toEqual([]);
});
