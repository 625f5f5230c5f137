import type { Cli, CliEnv } from "../cli.ts";

/** A command's context with only the given effects. */
export function cliWith(parts: Partial<CliEnv>, outputIsTerminal = false) {
  const warnings: string[] = [];
  const warn = async (text: string) => void warnings.push(text);
  const terminal = { outputIsTerminal, errorIsTerminal: false, writeError: warn };
  const env = { environment: {}, terminal, runningNodeDataDir: async () => undefined, ...parts };
  return { cli: { env, warn } as Cli, warnings };
}
