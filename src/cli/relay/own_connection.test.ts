import { expect, test } from "bun:test";
import type { ApiRequest } from "../../client/rest/api_connection.ts";
import { ConnectionFailed } from "../../client/rest/errors.ts";
import { realClock } from "../../env/real/clock.ts";
import type { RelayInfo } from "../../wherry_api/networking/relay.ts";
import type { Cli } from "../cli.ts";
import { define as defineRemove } from "../commands/relay/remove.ts";
import { define as defineWithdraw } from "../commands/relay/withdraw.ts";

const info: RelayInfo = {
  relay: { address: "relay.test", ips: ["203.0.113.9"], publicKey: "A", protocols: [1], version: "0.7.0", claim: "c" },
  isActive: true,
  published: { domains: [], ports: [], isApiPublished: true },
};

/** Runs a command whose change loses the connection, and returns its output. */
async function run(command: "withdraw" | "remove", server: string, { answersAgain = false } = {}): Promise<string> {
  const lines: string[] = [];
  let isClosed = false;
  const json = async ({ method }: ApiRequest) => {
    if (method === "GET" && (!isClosed || answersAgain)) return info;
    isClosed = true;
    throw new ConnectionFailed("it closed the connection");
  };
  const print = async (line: string) => void lines.push(line);
  const env = { clock: realClock, resolveHost: async (name: string) => (name === "api.test" ? ["203.0.113.9"] : []) };
  const cli = { env, print, warn: print, session: async () => ({ api: { server, json } }) } as unknown as Cli;
  if (command === "remove") await defineRemove(cli).parseAsync(["--yes"], { from: "user" });
  else await defineWithdraw(cli).parseAsync(["api"], { from: "user" });
  return lines.join("\n");
}

test.each(["relay.test", "203.0.113.9", "api.test"])("through %s, a lost connection is expected", async (host) => {
  const withdrawal = await run("withdraw", `https://${host}:6443`);
  const removal = await run("remove", `https://${host}:6443`);
  for (const output of [withdrawal, removal]) {
    expect(output).toMatch(/will lose that connection.*ended, as expected.*wherry relay status/s);
    expect(output).not.toMatch(/no longer passes|Removed/);
  }
  expect(removal).toMatch(/wherry uninstall.*delete the DNS records/s);
});

test.each(["withdraw", "remove"] as const)("%s fails if the connection breaks for another reason", async (command) => {
  await expect(run(command, "https://192.168.1.20:6443")).rejects.toThrow("closed the connection");
  await expect(run(command, "https://relay.test:6443", { answersAgain: true })).rejects.toThrow("closed the");
});
