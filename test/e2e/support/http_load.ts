/** Sends a steady stream of HTTP requests from a test host while something else happens. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { eventually } from "./command.ts";

export interface TimedResponse {
  /** 0 if the request failed. `text` is then the error. */
  readonly status: number;
  readonly text: string;
  readonly startedMs: number;
  readonly ms: number;
  /** For a POST, how often the app has received it. */
  readonly deliveries?: number;
}

export interface HttpLoad {
  readonly networkNamespace: string;
  readonly url: string;
  /** The pause between a response and the next request. */
  readonly pauseMs: number;
  readonly host?: string;
  /** Adds a second client. The body of its POSTs is a URL that the app must request, to count the deliveries. */
  readonly sendsPosts?: boolean;
}

/** Runs `work` once the URL responds, and returns all responses from then on. `work` sees them as they arrive. */
export async function underHttpLoad(
  load: HttpLoad,
  work: (responses: readonly TimedResponse[]) => Promise<unknown>,
): Promise<TimedResponse[]> {
  const { networkNamespace, url } = load;
  const program = [process.execPath, join(import.meta.dirname, "../programs/timed_requests.ts"), JSON.stringify(load)];
  const client = spawn("nsenter", [`--net=/var/run/netns/${networkNamespace}`, ...program], {
    env: { PATH: process.env.PATH },
    stdio: ["pipe", "pipe", "inherit"],
  });
  const responses: TimedResponse[] = [];
  createInterface({ input: client.stdout }).on("line", (line) => responses.push(JSON.parse(line)));
  try {
    await eventually(`${url} to respond`, () => responses.at(-1)?.status === 200, 120_000);
    responses.length = 0;
    await work(responses);
    const count = responses.length;
    await eventually("the request in flight", () => responses.length > count, 120_000);
    return [...responses];
  } finally {
    client.kill();
  }
}
