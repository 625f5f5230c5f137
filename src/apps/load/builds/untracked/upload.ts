/** Chooses the files of an upload that its builds get. An upload has no repository to ask. */
import { posix } from "node:path";
import { GitStatus } from "../../../builds/context/git_status.ts";
import type { DeployContext } from "../../../model/api/context.ts";
import type { Hazard } from "../../../model/objects/hazard.ts";
import { isInvitedUser } from "../../../model/record/current_user.ts";
import { readRecord } from "../../../model/record/store.ts";
import { type StoredFile, toFileTree } from "../../../model/settings/definition.ts";
import { type BuildFiles, treeBuildFiles } from "../files/build_files.ts";
import { type Selection, type SelectionRequest, surveyBuilds } from "./selection.ts";

export interface Upload extends Pick<SelectionRequest, "app" | "builds"> {
  readonly files: readonly StoredFile[];
  /** The files that the app has saved, if the upload is an edit of those. */
  readonly savedFiles: readonly StoredFile[] | undefined;
  readonly allow: readonly string[];
}

export interface UploadSelection {
  readonly selection: Selection;
  /** The questions for the plan. It lists a hazard that is allowed too, but not one whose alternative was chosen. */
  readonly hazards: readonly Hazard[];
  readonly mustSave: boolean;
}

export async function selectUploadedFiles(context: DeployContext, upload: Upload): Promise<UploadSelection> {
  const { api } = context;
  const { app, builds, savedFiles, allow } = upload;
  const files = withRoot(treeBuildFiles(toFileTree(upload.files)));
  // A user who creates an app from an upload has its real files.
  const isColleague =
    savedFiles === undefined &&
    (await isInvitedUser(api)) &&
    (await readRecord(api, { type: "compose", ...app })) !== undefined;
  const select = await surveyBuilds(context, {
    app,
    builds,
    files,
    checkout: { directory: "/", git: new GitStatus(files, "/"), envFiles: [] },
    deployer: isColleague ? "colleague" : "owner",
    savedFiles: savedFiles?.map(({ path }) => `/${path}`),
  });
  const selection = select(allow);
  const allowed = select([]).hazards.filter(({ id }) => allow.includes(id));
  const hazards = [...allowed, ...selection.hazards];
  return { selection, hazards, mustSave: hazards.length + selection.usedAllow.length > 0 };
}

/** Also accepts absolute paths, with the root of the files as "/". */
export function withRoot(files: BuildFiles): BuildFiles {
  const inTree = (path: string) => (path.startsWith("/") ? posix.relative("/", path) : path);
  return {
    repository: files.repository,
    kindOf: (path) => files.kindOf(inTree(path)),
    readFile: (path) => files.readFile(inTree(path)),
    walk: (directory, shouldEnter) => files.walk(inTree(directory), shouldEnter),
  };
}
