/** Kills the processes of marked execs. Docker has no API for that, so they are found in /proc. */
import { readdir, readFile } from "node:fs/promises";
import { commandMarkVariable } from "../../../wherry_api/access/commands.ts";
import { RuntimeError } from "../../container/runtime.ts";

interface HostProcess {
  readonly pid: number;
  readonly parentPid: number;
  readonly sessionId: number;
  readonly mark: string | undefined;
}

/** A process can fork between the scan and its kill, so the scan is repeated. */
const maxPasses = 20;

/**
 * Resolves to the number of killed processes. A program may clear or overwrite its environment, so the children of a
 * marked process and the members of its session count too. Each exec has a session of its own.
 */
export async function killMarkedProcesses(isSelected: (mark: string) => boolean): Promise<number> {
  const killed = new Set<number>();
  const sessionIds = new Set<number>();
  const isTarget = ({ mark, parentPid, sessionId }: HostProcess) =>
    (mark !== undefined && isSelected(mark)) || killed.has(parentPid) || sessionIds.has(sessionId);
  for (let pass = 0; pass < maxPasses; pass++) {
    const processes = await listProcesses();
    const nextTarget = () => processes.find((one) => !killed.has(one.pid) && isTarget(one));
    if (nextTarget() === undefined) return killed.size;
    for (let target = nextTarget(); target !== undefined; target = nextTarget()) {
      killed.add(target.pid);
      // Session 0 stands for any session that began outside this PID namespace.
      if (target.sessionId !== 0) sessionIds.add(target.sessionId);
      kill(target.pid);
    }
  }
  throw new RuntimeError("Unknown", "Cannot kill commands in containers: they keep starting new processes");
}

function kill(pid: number): void {
  try {
    process.kill(pid, "SIGKILL");
  } catch (error) {
    if (!(error instanceof Error && "code" in error && error.code === "ESRCH")) throw error;
  }
}

async function listProcesses(): Promise<HostProcess[]> {
  const pids = (await readdir("/proc")).filter((name) => /^\d+$/.test(name));
  return (await Promise.all(pids.map(readProcess))).flatMap((one) => one ?? []);
}

/** Undefined if the process has exited meanwhile. */
async function readProcess(pid: string): Promise<HostProcess | undefined> {
  const read = (file: string) => readFile(`/proc/${pid}/${file}`, "latin1").catch(() => "");
  const stat = await read("stat");
  // The fields follow the program's name, which is in parentheses and may contain anything.
  const [state, parentPid, , sessionId] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  if (sessionId === undefined || state === "Z") return undefined;
  const prefix = `${commandMarkVariable}=`;
  const variable = (await read("environ")).split("\0").find((one) => one.startsWith(prefix));
  return {
    pid: Number(pid),
    parentPid: Number(parentPid),
    sessionId: Number(sessionId),
    mark: variable?.slice(prefix.length),
  };
}
