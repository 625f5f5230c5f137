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

/** Parses /proc/PID/mountinfo, and returns the `upperdir` (writable layer) of the overlay file system at `/`. */
export function upperDirectoryOf(mountinfo: string): string | undefined {
  const root = mountinfo
    .split("\n")
    .map((line) => line.split(" "))
    .find((fields) => fields[4] === "/");
  const [type, , options = ""] = root?.slice(root.indexOf("-", 6) + 1) ?? [];
  if (type !== "overlay") return undefined;
  return /(?:^|,)upperdir=([^,]+)/
    .exec(options)?.[1]
    ?.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}
