/** Helpers for absolute paths on a node's file system. */

const systemTrees =
  /^\/(bin|boot|dev|lib(32|64|x32)?|proc|run|sbin|sys|usr\/(bin|include|lib(32|64|exec)?|sbin|src)|var\/(lock|run|log\/(containers|journal|pods)|lib\/(containerd|docker|kubelet|wherry)))(\/|$)/;
const exactSystemPaths =
  /^\/(|etc|home|root|tmp|usr|usr\/(local|share)|var|var\/(lib|log|tmp)|etc\/(fstab|group|gshadow|hostname|hosts|localtime|machine-id|os-release|passwd|resolv\.conf|shadow|sudoers|timezone))$/;

/**
 * Whether the path belongs to the operating system, so that a backup restore must never write there. Symbolic links in
 * `path` must already be resolved.
 */
export const isSystemPath = (path: string): boolean => systemTrees.test(path) || exactSystemPaths.test(path);

/** Whether `path` is `directory`, or is below it. */
export const isWithin = (path: string, directory: string): boolean =>
  path === directory || path.startsWith(directory === "/" ? "/" : `${directory}/`);

export const isBelow = (path: string, directory: string): boolean => path !== directory && isWithin(path, directory);

/** Returns an exclude pattern that matches exactly this path. `path` is relative to the directory being backed up. */
export const exactExcludePattern = (path: string): string => `/${path.replace(/[\\*?[\]]/g, "\\$&")}`;

/** The work directory of a restore, beside the restored path. Backups and build contexts leave it out. */
export const restoreDirectoryName = ".wherry-restore";
