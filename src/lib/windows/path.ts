/** Wherry's form of a Windows path: the drive or share is the first part of a POSIX path, as in /C:/work/shop. */

const rootPattern = /^\/(?:[A-Z]:|\\\\[^\\/]+\\[^\\/]+)(?=\/|$)/;

/** Returns the drive or share of a path in Wherry's form, such as "/C:". Undefined for any other path. */
export const windowsRootOf = (path: string): string | undefined => rootPattern.exec(path)?.[0];

/** Whether the text starts with a drive, as in C:\work or C:/work. */
export const hasDrive = (text: string): boolean => /^\/?[a-z]:[\\/]/i.test(text);

/** Converts a path that a Windows user has written. A relative path stays relative. */
export function fromWindowsPath(path: string): string {
  const root = windowsRootOf(path) ?? "";
  const slashed = path.slice(root.length).replaceAll("\\", "/");
  if (root !== "") return root + slashed;
  return slashed
    .replace(/^\/\/\?\/(UNC\/)?/, (_, share) => (share ? "//" : ""))
    .replace(/^\/\/([^/]+)\/([^/]+)/, (_, server, share) => `/\\\\${server}\\${share}`)
    .replace(/^\/?([a-z]):(?=\/|$)/i, (_, drive: string) => `/${drive.toUpperCase()}:`);
}

/** Converts a path in Wherry's form for Windows and its programs. Any other text stays as it is. */
export function toWindowsPath(path: string): string {
  const root = windowsRootOf(path);
  return root === undefined ? path : `${root.slice(1)}${path.slice(root.length) || "/"}`.replaceAll("/", "\\");
}
