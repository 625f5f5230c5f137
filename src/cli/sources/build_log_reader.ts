import { BuildLogPage, sourcesPath } from "../../apps/sources/definition/source.ts";
import { query } from "../../client/rest/api_connection.ts";
import { ConnectionFailed } from "../../client/rest/errors.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Cli } from "../cli.ts";
import { printableLines } from "../output/printable_lines.ts";

/** Whether a leader failover could explain the error. If so, a retry may succeed once a new leader is elected. */
export const mayBeCausedByFailover = (error: unknown): boolean =>
  error instanceof ConnectionFailed || (error instanceof StatusError && error.code >= 500);

/** Reads the build log of a Git source (a repository that the cluster deploys from), one page at a time. */
export class BuildLogReader {
  readonly #cli: Cli;
  readonly #path: string;
  #position = { build: "", offset: "0" };

  constructor(cli: Cli, sourceName: string) {
    this.#cli = cli;
    this.#path = `${sourcesPath}/${encodeURIComponent(sourceName)}/build-log`;
  }

  /** Returns the lines since the last call. The text is safe to print, and has no final line break. */
  async next(): Promise<BuildLogPage> {
    const { api } = await this.#cli.session();
    const page = BuildLogPage.parse(await api.json({ method: "GET", path: this.#path, query: query(this.#position) }));
    this.#position = { build: page.build, offset: String(page.offset) };
    return { ...page, text: printableLines(page.text.replace(/\n$/, "").replaceAll("\t", "    ")) };
  }
}
