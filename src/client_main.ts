/** The entry point of the client, which runs on macOS, Windows and Linux. It has the commands, but not the server. */
import { exitWith, runCli } from "./command_line.ts";

await exitWith(runCli());
