/** Human-readable byte counts. Units are decimal (1 MB is 1,000,000 bytes), except in `wholeMebibytes`. */

/** Formats a size in the best-fitting unit, with one decimal for values below 10: "512 B", "1.5 kB", "37 MB". */
export function formatBytes(bytes: number): string {
  const units = ["B", "kB", "MB", "GB", "TB"];
  let value = bytes;
  let unit = 0;
  while (value >= 1000 && unit < units.length - 1) {
    value /= 1000;
    unit++;
  }
  return `${value < 10 && unit > 0 ? value.toFixed(1) : Math.round(value)} ${units[unit]}`;
}

/** Megabytes with one decimal and no unit, for texts such as "1.5 of 30.0 MB". */
export function formatMegabytes(bytes: number): string {
  return (bytes / 1e6).toFixed(1);
}

/** A file's size: "12.3 MB". Only an empty file has less than "0.1 MB". */
export function formatFileSize(bytes: number): string {
  return `${formatMegabytes(bytes && Math.max(1e5, bytes))} MB`;
}

/** An amount of disk space or memory: whole megabytes below 100 MB, and otherwise gigabytes with one decimal. */
export function formatCapacity(bytes: number): string {
  return bytes < 1e8 ? `${Math.round(bytes / 1e6)} MB` : `${(bytes / 1e9).toFixed(1)} GB`;
}

/** Rounds up to whole mebibytes, for a Kubernetes quantity such as "128Mi". */
export function wholeMebibytes(bytes: number): number {
  return Math.ceil(bytes / 1024 ** 2);
}
