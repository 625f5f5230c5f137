import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import type { Kubeconfig } from "../../client/kubeconfig.ts";
import { UsageError } from "../../errors.ts";
import { type LoadedKubeconfig, normalizeKubeconfig, openKubeconfig } from "../../kubeconfig/edit.ts";
import { outputFormat } from "../../output/formats.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Print the kubeconfig, with tokens, keys and certificates redacted")
    .option("--minify", "Print only the entries that the current context uses")
    .option("--raw", "Include tokens, keys and certificates")
    .option("--flatten", "Embed the contents of referenced files")
    .option("-o, --output <format>", "Output format: yaml, json, jsonpath=TEMPLATE or go-template=TEMPLATE", "yaml")
    .addHelpText("after", "\nExample:\n  wherry config view --minify -o jsonpath='{..namespace}'")
    .action(async ({ minify, raw, flatten, output }) => {
      const format = await outputFormat(cli, { output });
      if (format.type !== "text") throw new UsageError(`config view does not support -o ${output}: use yaml or json`);
      const opened = await openKubeconfig(cli);
      let { file } = opened;
      if (cli.flags.context !== undefined) file = { ...file, "current-context": cli.flags.context };
      if (minify === true) file = minifyKubeconfig(file);
      if (flatten === true) file = await flattenKubeconfig({ ...opened, file });
      await cli.env.terminal.write(
        await format.render(normalizeKubeconfig(raw === true ? file : withoutSecrets(file))),
      );
    });
}

function minifyKubeconfig(file: Kubeconfig): Kubeconfig {
  const name = file["current-context"];
  const currentContext = file.contexts.find((context) => context.name === name);
  if (currentContext === undefined)
    throw new UsageError(
      name === "" ? "current-context must exist in order to minify" : `cannot locate context ${name}`,
    );
  return {
    ...file,
    contexts: [currentContext],
    clusters: file.clusters.filter((cluster) => cluster.name === currentContext.context.cluster),
    users: file.users.filter((user) => user.name === currentContext.context.user),
  };
}

async function flattenKubeconfig({ file, readText }: LoadedKubeconfig): Promise<Kubeconfig> {
  const embedFiles = async <T extends object>(entry: T, ...names: string[]): Promise<T> => {
    const fields = new Map(Object.entries(entry));
    for (const name of names) {
      const path: unknown = fields.get(name);
      if (typeof path !== "string" || path === "") continue;
      fields.delete(name);
      fields.set(`${name}-data`, btoa(await readText(path)));
    }
    // Safe cast: the removed path fields and the added "-data" fields are all optional.
    return Object.fromEntries(fields) as T;
  };
  return {
    ...file,
    clusters: await Promise.all(
      file.clusters.map(async (each) => ({
        ...each,
        cluster: await embedFiles(each.cluster, "certificate-authority"),
      })),
    ),
    users: await Promise.all(
      file.users.map(async (each) => ({
        ...each,
        user: await embedFiles(each.user ?? {}, "client-certificate", "client-key"),
      })),
    ),
  };
}

function withoutSecrets(file: Kubeconfig): Kubeconfig {
  const redact = (entry: object) =>
    Object.entries(entry).map(([name, value]): [string, unknown] => [
      name,
      name.endsWith("-data") ? "DATA+OMITTED" : name === "token" || name === "password" ? "REDACTED" : value,
    ]);
  return {
    ...file,
    clusters: file.clusters.map((each) => ({
      ...each,
      cluster: { ...Object.fromEntries(redact(each.cluster)), server: each.cluster.server },
    })),
    users: file.users.map((each) => ({ ...each, user: Object.fromEntries(redact(each.user ?? {})) })),
  };
}
