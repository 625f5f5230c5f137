/** Lets an admin's deploy from another computer mount a path of a server, as Compose does with a remote Docker. */
import type { LocalDirectories, MountSource, OutsideMount } from "../../apps/compose/service/context.ts";
import type { RecordedMount } from "../../apps/model/record/record.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { UsageError } from "../errors.ts";

export type PathKind = "file" | "directory" | "other";

export interface ServerPaths {
  /** The mounts of the app as it runs. */
  deployedMounts(): Promise<readonly RecordedMount[]>;
  nodeNames(): Promise<readonly string[]>;
  /** Undefined if the node has no such path. */
  kindOf(node: string, path: string): Promise<PathKind | undefined>;
}

/** The user is no admin, or the node runs 0.6.0. */
const mayNotAsk = (error: unknown) => error instanceof StatusError && [403, 501].includes(error.code);

const hasCopy = (source: MountSource | undefined) =>
  source !== undefined && source.files !== "tooLarge" && source.files.length > 0;

/**
 * A path outside the project is the server's if the app already mounts it there, or if a server has it and this
 * computer has nothing to copy. If a volume has the app's data instead, the planner keeps it, and says so.
 */
export function withServerPaths(own: LocalDirectories, servers: ServerPaths): LocalDirectories {
  async function readOutside(path: string, { node: placedNode }: OutsideMount): Promise<MountSource | undefined> {
    const mounts = (await servers.deployedMounts()).filter(
      ({ identity }) => identity?.type === "path" && identity.source === path,
    );
    const [mountedNode] = mounts.flatMap(({ backing }) => (backing.type === "hostPath" && backing.node) || []);
    if (mountedNode === undefined && hasCopy(await own.read(path))) return own.read(path);
    const node = placedNode ?? mountedNode;
    try {
      const found = await findPath(
        servers,
        node === undefined ? await servers.nodeNames() : [node],
        path,
        mounts.length > 0,
      );
      if (found !== undefined) return found;
    } catch (error) {
      if (mayNotAsk(error)) return own.read(path);
      throw error;
    }
    // The path's disk may be missing, for which the service then waits.
    return node !== undefined && node === mountedNode ? sourceAt(node, path, "directory") : own.read(path);
  }

  // A deploy converts its files several times, and asks the servers once.
  const answers = new Map<string, Promise<MountSource | undefined>>();
  return {
    nodeName: () => own.nodeName(),
    async read(path, outside) {
      if (outside === undefined || (await own.nodeName()) !== undefined) return own.read(path);
      const key = `${outside.node}:${path}`;
      const answer = answers.get(key) ?? readOutside(path, outside);
      answers.set(key, answer);
      return answer;
    },
  };
}

/** A node that is down stops only the first deploy of a path that no other node has. */
async function findPath(servers: ServerPaths, nodes: readonly string[], path: string, isDeployed: boolean) {
  const unreachable: string[] = [];
  const ask = (node: string) =>
    servers.kindOf(node, path).catch((error: unknown) => {
      if (!(error instanceof StatusError && error.code === 503)) throw error;
      unreachable.push(node);
      return undefined;
    });
  const answers = await Promise.all(nodes.map(async (node) => ({ node, kind: await ask(node) })));
  const [first, ...others] = answers.flatMap(({ node, kind }) => (kind === undefined ? [] : { node, kind }));
  if (first === undefined && unreachable.length > 0 && !isDeployed)
    throw new UsageError(
      `cannot tell whether ${path} is a path of a server, because ${unreachable.join(", ")} cannot be reached. Start it, or use a named volume`,
    );
  if (first === undefined) return undefined;
  if (others.length === 0) return sourceAt(first.node, path, first.kind);
  const names = [first, ...others].map(({ node }) => node).join(", ");
  throw new UsageError(
    `cannot mount ${path}, because several servers have it (${names}). Choose one in the service: deploy: {placement: {constraints: [node.hostname==${first.node}]}}`,
  );
}

const sourceAt = (node: string, path: string, kind: PathKind): MountSource => ({
  kind: kind === "directory" ? "directory" : "file",
  // A file without content stands for a socket or a pipe.
  files: kind === "other" ? [] : "tooLarge",
  keptAs: { node, path },
});
