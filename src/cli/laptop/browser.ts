import type { Cli } from "../cli.ts";

/** Neither goes through a shell, so nothing in a link is interpreted. */
const openers: Readonly<Record<string, readonly [program: string, ...args: string[]]>> = {
  win32: ["rundll32", "url.dll,FileProtocolHandler"],
  darwin: ["open"],
};

/** Opens a link for a person at a terminal on Windows or macOS. It must be HTTPS, because a server wrote it. */
export async function openInBrowser({ env, warn }: Pick<Cli, "env" | "warn">, link: string): Promise<void> {
  const [program, ...args] = openers[env.platform ?? ""] ?? [];
  const url = URL.parse(link);
  if (program === undefined || url?.protocol !== "https:") return;
  if (!env.terminal.outputIsTerminal || env.environment.SSH_CONNECTION) return;
  const { exited } = env.commandRunner.start(program, [...args, url.href], undefined, 10_000);
  const { code } = await exited.catch(() => ({ code: 1 }));
  await warn(code === 0 ? "Opening the link in your browser" : "note: no browser has started. Open the link yourself");
}
