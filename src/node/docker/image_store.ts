/**
 * Detects which image store Docker uses (classic or containerd), and locates a container's writable layer. The
 * functions here do no I/O.
 */

export type ImageStore = "classic" | "containerd";

export interface ImageStoreSwitch {
  readonly from: ImageStore;
  readonly to: ImageStore;
}

/** Detects the store from the `DriverStatus` field of `GET /info`. */
export function imageStoreOf(driverStatus: readonly (readonly string[])[] | null | undefined): ImageStore {
  const usesSnapshotter = driverStatus?.some(([key, value]) => key === "driver-type" && value?.includes("containerd"));
  return usesSnapshotter ? "containerd" : "classic";
}

export function storeSwitchMessage({ from, to }: ImageStoreSwitch): string {
  const setting = `"features": {"containerd-snapshotter": ${from === "containerd"}}`;
  return (
    `This node's Docker was switched from the ${from} image store to the ${to} image store, which hides the earlier ` +
    "images and containers. Nothing was deleted. Push or import images that are in no registry again, or switch back " +
    `with ${setting} in /etc/docker/daemon.json`
  );
}

/** Parses /proc/PID/mountinfo, and returns the layers of the overlay file system at `/`. */
export function rootOverlayOf(mountinfo: string): { upper: string; lower: string[] } | undefined {
  const root = mountinfo
    .split("\n")
    .map((line) => line.split(" "))
    .find((fields) => fields[4] === "/");
  const [type, , options = ""] = root?.slice(root.indexOf("-", 6) + 1) ?? [];
  const pathsOf = (option: RegExp) =>
    [...options.matchAll(option)]
      .flatMap(([, value = ""]) => value.split(":"))
      .map((path) =>
        path.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8))),
      );
  const [upper] = pathsOf(/(?:^|,)upperdir=([^,]+)/g);
  if (type !== "overlay" || upper === undefined) return undefined;
  // If there are many layers, containerd names them relative to the directory of its snapshots, which are ID/fs.
  const absolute = (path: string) => (path.startsWith("/") ? path : upper.replace(/[^/]+\/[^/]+$/, () => path));
  return { upper, lower: pathsOf(/(?:^|,)lowerdir\+?=([^,]+)/g).map(absolute) };
}
