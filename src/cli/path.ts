import { fromWindowsPath, hasDrive, windowsRootOf } from "../lib/windows/path.ts";

/** Resolves `path` against the directory `from`. If that is on Windows, `path` may have a drive and backslashes. */
export function absolutePath(from: string, typedPath: string): string {
  const path = windowsRootOf(from) ? fromWindowsPath(typedPath) : typedPath;
  const parts: string[] = [];
  for (const part of (path.startsWith("/") ? path : `${from}/${path}`).split("/")) {
    if (part === "..") parts.pop();
    else if (part !== "" && part !== ".") parts.push(part);
  }
  return `/${parts.join("/")}`;
}

/** Splits a list such as KUBECONFIG. Windows separates with ";", but a shared .env may use ":". */
export function splitPathList(from: string, list = ""): string[] {
  return list.split(windowsRootOf(from) ? /;|(?<!(?:^|[;:])\/?[a-z](?=:[\\/])):/i : ":").filter((path) => path !== "");
}

/** Whether the text before a colon is a Windows drive, and not the name of a pod or a service. */
export const isOnDrive = (from: string, path: string): boolean => windowsRootOf(from) !== undefined && hasDrive(path);

export function directoryOf(path: string): string {
  return path.slice(0, Math.max(1, path.lastIndexOf("/")));
}

export function baseName(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}
