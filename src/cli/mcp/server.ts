/** Serves the tools on standard input and output. Only this file imports the SDK. */
import { Readable, Writable } from "node:stream";
import { McpServer } from "@modelcontextprotocol/server";
import { StdioServerTransport, serveStdio } from "@modelcontextprotocol/server/stdio";
import type { Cli } from "../cli.ts";
import { type GivenFlags, ToolCalls } from "./tool_calls.ts";
import { tools } from "./tools.ts";

const instructions = `Wherry runs apps on the person's own servers, so these tools act on production. To repair an app, call why, fix the cause, deploy, and check status.
Results show a variable's value as \${NAME}. Where they suggest a wherry command, use the tool that does the same, and otherwise give the command to the person. Never run one with --allow, --force or --yes yourself.`;

function createServer({ env }: Cli, calls: ToolCalls): McpServer {
  const server = new McpServer({ name: "wherry", version: env.version }, { instructions });
  for (const [name, tool] of Object.entries(tools)) {
    const annotations = { readOnlyHint: tool.output !== "change" };
    const definition = { description: tool.description, inputSchema: tool.input, annotations };
    server.registerTool(name, definition, async (input, { mcpReq: { signal, notify, _meta } }) => {
      const progressToken = _meta?.progressToken;
      let progress = 0;
      const onProgress = (message: string) => {
        if (progressToken === undefined || signal.aborted) return;
        const params = { progressToken, progress: ++progress, message };
        notify({ method: "notifications/progress", params }).catch(() => undefined);
      };
      const { text, isError } = await calls.call(tool, tool.callOf(input), signal, onProgress);
      return { content: [{ type: "text", text }], isError };
    });
  }
  return server;
}

/** Resolves when the input has ended or a signal has come, and the calls that still ran have been interrupted. */
export async function serveTools(cli: Cli, flags: GivenFlags): Promise<void> {
  const { terminal, onSignal } = cli.env;
  const calls = new ToolCalls(cli, flags);
  const input = Readable.from(terminal.input(), { objectMode: false });
  const output = new Writable({ write: (chunk, _, done) => void terminal.write(chunk).then(() => done(), done) });
  const { promise: ended, resolve: end } = Promise.withResolvers<unknown>();
  input.on("close", end).on("error", end);
  output.on("error", end);
  const stopListening = onSignal?.(["SIGINT", "SIGTERM", "SIGHUP"], () => end(undefined));
  const connection = serveStdio(() => createServer(cli, calls), { transport: new StdioServerTransport(input, output) });
  void calls.warnIfAdmin();
  await ended;
  stopListening?.();
  await calls.end();
  await connection.close();
  if (input.errored) throw new Error(`cannot read standard input: ${input.errored.message}`);
}
