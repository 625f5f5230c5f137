/** A visitor on a public network, who finds every domain at the relay's address. The app is test/fixtures/relay. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { type CommandResult, capture, eventually } from "./command.ts";
import type { TestNetwork } from "./docker_in_namespace.ts";
import { root } from "./node_under_test.ts";

export const relayApp = join(root, "test", "fixtures", "relay", "compose.yaml");

/** One connection, on which the app sends lines without an end. */
export interface LongConnection {
  isOpen(): boolean;
  /** Resolves when more lines have arrived, and rejects if the connection has ended. */
  expectData(): Promise<void>;
  close(): void;
}

export class RelayVisitor {
  readonly #curl: readonly string[];

  /** `trust` has curl's flags for the site's certificate. */
  constructor(network: TestNetwork, relayAddress: string, trust: readonly string[]) {
    const flags = ["-sS", "--noproxy", "*", "--connect-to", `::${relayAddress}:`, ...trust];
    this.#curl = [`--net=/var/run/netns/${network.name}`, "curl", ...flags];
  }

  get(url: string, ...flags: string[]): Promise<CommandResult> {
    return capture("nsenter", [...this.#curl, "--max-time", "10", ...flags, url]);
  }

  /** "000" if there is no response. */
  async statusOf(url: string, ...flags: string[]): Promise<string> {
    return (await this.get(url, "--output", "/dev/null", "--write-out", "%{http_code}", ...flags)).stdout;
  }

  async untilServed(origin: string, timeoutMs = 60_000): Promise<void> {
    const isServed = async () => {
      const { stdout, stderr } = await this.get(origin, "--connect-timeout", "2");
      return stdout === "open\n" || Promise.reject(new Error(stdout + stderr));
    };
    await eventually(`${origin} to answer through the relay`, isServed, timeoutMs);
  }

  async connect(origin: string): Promise<LongConnection> {
    const curl = spawn("nsenter", [...this.#curl, "--fail", "--no-buffer", `${origin}/cgi-bin/ticks`]);
    let chunks = 0;
    let errors = "";
    curl.stdout.on("data", () => chunks++);
    curl.stderr.on("data", (chunk) => {
      errors += chunk;
    });
    const isOpen = () => curl.exitCode === null && curl.signalCode === null;
    const expectData = async () => {
      const wanted = chunks + 2;
      await eventually(`data from ${origin}`, () => chunks >= wanted || !isOpen());
      if (!isOpen()) throw new Error(`the connection to ${origin} has ended: ${errors}`);
    };
    await expectData();
    return { isOpen, expectData, close: () => void curl.kill() };
  }
}
