/** The CPU architectures that Wherry is built for, and their names in other programs. */

/**
 * A supported CPU architecture, under the name that Go, Kubernetes, Docker and Debian use. Both architectures are
 * 64-bit and little-endian.
 */
export type Architecture = "amd64" | "arm64";

interface ArchitectureNames {
  /** `process.arch`, also used in the names of npm packages. */
  readonly nodeJs: string;
  /** `uname -m`, also used in Debian's library directories. */
  readonly uname: string;
  /** `e_machine` in an ELF header. */
  readonly elfMachine: number;
}

export const architectureNames: Readonly<Record<Architecture, ArchitectureNames>> = {
  amd64: { nodeJs: "x64", uname: "x86_64", elfMachine: 62 },
  arm64: { nodeJs: "arm64", uname: "aarch64", elfMachine: 183 },
};

export const architectures: readonly Architecture[] = ["amd64", "arm64"];

/** Accepts Go's name, `process.arch` and `uname -m`. Returns undefined for any other architecture. */
export function parseArchitecture(name: string): Architecture | undefined {
  return architectures.find((candidate) =>
    [candidate, architectureNames[candidate].nodeJs, architectureNames[candidate].uname].includes(name),
  );
}

/**
 * Returns the architecture of this process. Throws on an unsupported architecture, for which Wherry lacks the Linux ABI
 * constants that its system calls need.
 */
export function processArchitecture(): Architecture {
  const architecture = parseArchitecture(process.arch);
  if (architecture === undefined) throw new Error(`Wherry runs on amd64 and arm64, but this CPU is ${process.arch}`);
  return architecture;
}

/** The number of bytes that `executableArchitecture` needs from the start of a file. */
export const elfHeaderBytes = 20;

/**
 * Reads the architecture from an ELF header. Returns undefined unless the file is a 64-bit little-endian ELF file for a
 * supported architecture.
 */
export function executableArchitecture(header: Uint8Array): Architecture | undefined {
  const identification = [0x7f, 0x45, 0x4c, 0x46, 2, 1];
  if (header.length < elfHeaderBytes || identification.some((byte, at) => header[at] !== byte)) return undefined;
  const machine = new DataView(header.buffer, header.byteOffset).getUint16(18, true);
  return architectures.find((candidate) => architectureNames[candidate].elfMachine === machine);
}
