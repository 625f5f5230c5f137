/** Makes Windows look to the commands as Linux does. See DESIGN.md. */
import { type Disk, DiskError } from "../../env/disk.ts";
import type { LocalEntry, LocalFiles } from "../../env/local_files.ts";
import { fromWindowsPath, toWindowsPath, windowsRootOf } from "../../lib/windows/path.ts";
import type { CliEnv } from "../cli.ts";
import { restoreVariables } from "./git_bash.ts";

/** Throws for a name that Windows would read as a path, or as another file's stream. */
function native(path: string): string {
  if (/[\\:]/.test(path.slice(windowsRootOf(path)?.length))) throw new DiskError("use", path, "EINVAL");
  return toWindowsPath(path);
}

const windowsDisk = (disk: Disk): Disk => ({
  open: async (path, options) => disk.open(native(path), options),
  readFile: async (path) => disk.readFile(native(path)),
  writeFileAtomic: async (path, bytes, options) => disk.writeFileAtomic(native(path), bytes, options),
  list: async (path) => disk.list(native(path)),
  // Windows refuses to create a drive's root, although it exists.
  makeDirectory: async (path) => (path === windowsRootOf(path) ? undefined : disk.makeDirectory(native(path))),
  rename: async (from, to) => disk.rename(native(from), native(to)),
  remove: async (path) => disk.remove(native(path)),
  syncDirectory: async (path) => disk.syncDirectory(native(path)),
  exists: async (path) => disk.exists(native(path)),
});

/** A file that another program has locked is no script. If it is needed, reading it again reports the problem. */
async function isScript(disk: Disk, path: string): Promise<boolean> {
  const file = await disk.open(path, { readOnly: true }).catch(() => undefined);
  const start = await file?.read(0, 2).catch(() => undefined);
  await file?.close();
  return new TextDecoder().decode(start) === "#!";
}

const windowsFiles = (files: LocalFiles, disk: Disk): LocalFiles => ({
  kindOf: async (path) => files.kindOf(native(path)),
  async *walk(root, shouldEnter): AsyncGenerator<LocalEntry> {
    for await (const entry of files.walk(native(root), shouldEnter)) {
      const { type, path, target } = entry;
      if (type === "symlink") yield { ...entry, mode: 0o777, target: fromWindowsPath(target ?? "") };
      else if (type === "directory") yield { ...entry, mode: 0o755 };
      else yield { ...entry, mode: (await isScript(disk, path ? `${root}/${path}` : root)) ? 0o755 : 0o644 };
    }
  },
  // Without the owner's write bit, the file would be read-only for every program.
  write: async (path, content, mode) => files.write(native(path), content, mode | 0o200),
  link: async (path, target) => files.link(native(path), target),
  removeLink: async (path) => files.removeLink(native(path)),
  makeDirectory: async (path) => (path === windowsRootOf(path) ? undefined : files.makeDirectory(native(path))),
});

/** `env` has the effects of Windows as they are. */
export function onWindows(env: CliEnv): CliEnv {
  const { terminal, commandRunner } = env;
  // Names are case-insensitive on Windows, so Path is PATH. A copy loses that.
  const inUpperCase = Object.entries(env.environment).map(([name, value]) => [name.toUpperCase(), value]);
  const environment = restoreVariables({ ...Object.fromEntries(inUpperCase), ...env.environment });
  const home = environment.HOME || environment.USERPROFILE;
  const workingDirectory = fromWindowsPath(env.workingDirectory).replace(/\/$/, "");
  const disk = windowsDisk(env.disk);
  const withUsualPaths = (text: string) => text.replace(/(?<=^|[\s"'(=])\/(?=[A-Z]:\/|\\\\)/g, "");
  return {
    ...env,
    environment: { ...environment, HOME: home && fromWindowsPath(home), PWD: workingDirectory },
    workingDirectory,
    executablePath: env.executablePath && fromWindowsPath(env.executablePath),
    disk,
    files: windowsFiles(env.files, disk),
    commandRunner: {
      start: (program, args, ...rest) => commandRunner.start(program, args.map(toWindowsPath), ...rest),
    },
    terminal: {
      ...terminal,
      writeError: (text) => terminal.writeError(typeof text === "string" ? withUsualPaths(text) : text),
    },
  };
}
