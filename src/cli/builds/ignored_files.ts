import { GitStatus } from "../../apps/builds/context/git_status.ts";
import type { Cli } from "../cli.ts";
import { diskBuildFiles } from "./disk_files.ts";
import { listIgnored, listTracked } from "./tracked_files.ts";

/** What Git says about a project's files on the user's disk. */
export class IgnoredFiles extends GitStatus {
  constructor(cli: Cli, project: string) {
    super(
      {
        ...diskBuildFiles(cli),
        listTracked: (top) => listTracked(cli, top),
        listIgnored: (top) => listIgnored(cli, top),
      },
      project,
    );
  }
}
