/** Determines which container images a node can run. */

/** An OS and architecture as GOOS and GOARCH values, as in image configurations. An empty string means unspecified. */
export interface Platform {
  readonly os: string;
  readonly architecture: string;
}

const aliases: Readonly<Record<string, string>> = { x86_64: "amd64", "x86-64": "amd64", aarch64: "arm64", i386: "386" };
/** The 32-bit architecture that Docker also accepts on a 64-bit host. */
const compatible32Bit: Readonly<Record<string, string>> = { amd64: "386", arm64: "arm" };

/** Converts an architecture name from uname or `docker info` to its GOARCH value. */
export const goArchitecture = (name: string): string => aliases[name] ?? name;

const platformName = ({ os, architecture }: Platform): string => `${os || "linux"}/${architecture}`;

/** Whether a Linux node with this architecture runs the image without emulation. */
export function canRunImage(architecture: string, image: Platform): boolean {
  const nodeArchitecture = goArchitecture(architecture);
  const imageArchitecture = goArchitecture(image.architecture);
  return (
    ["", "linux"].includes(image.os) &&
    ["", nodeArchitecture, compatible32Bit[nodeArchitecture]].includes(imageArchitecture)
  );
}

/** Returns an error message if the node can run none of the image's platforms. Otherwise returns undefined. */
export function platformProblem(image: string, platforms: readonly Platform[], architecture: string) {
  if (platforms.some((platform) => canRunImage(architecture, platform))) return undefined;
  const nodePlatform = `linux/${goArchitecture(architecture)}`;
  const available = [...new Set(platforms.map(platformName))].join(" and ");
  return `the image ${image} is built for ${available}, but the node's architecture is ${nodePlatform}. Build or pull it with --platform ${nodePlatform}`;
}
