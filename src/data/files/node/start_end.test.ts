import { expect, test } from "bun:test";
import { PortWatch, type StartObservation, startEndOf } from "./start_end.ts";

const sockets = {
  none: "",
  loopback: " 0: 0100007F:0BB8 00000000:0000 0A ",
  open: " 0: 00000000:0BB8 00000000:0000 0A 00000000:00000000 ",
  queued: " 0: 00000000:0BB8 00000000:0000 0A 00000000:00000001 ",
};
const port = { ports: [{ containerPort: 3000 }] };
const probe = { startupProbe: {} };

test.each([
  ["it listens", {}, "open", 40, {}, [40, true]],
  ["its probe passes", probe, "none", 40, { ready: true }, [40, true]],
  ["it listens before its probe passes", probe, "open", 40, {}, [40, false]],
  ["it has not accepted the probe's connection", probe, "queued", 40, { ready: true }, [40, false]],
  ["it has no port", {}, "loopback", 40, { ready: true }, [10, false]],
  ["its port is not open yet", port, "none", 40, { ready: true }, [300, false]],
  ["its port never opens", port, "none", 300, {}, [10, true]],
  ["it became ready unobserved", probe, "open", 900, { ready: true, isWatched: false }, [4, true]],
  ["it began to listen unobserved", port, "open", 900, { ready: true, isWatched: false }, [10, true]],
] as const)("the end of a container's start if %s", (_, spec, table, seconds, state, [atSeconds, isFinal]) => {
  const status = {
    containerStatuses: [{ containerID: "docker://c", ...state }],
    conditions: [{ type: "ContainersReady", lastTransitionTime: "1970-01-01T00:00:03Z" }],
  };
  const kernelFiles = { read: () => sockets[table], directories: () => [] };
  const observation = {
    ...new PortWatch().look(kernelFiles, 1, seconds * 1000),
    container: { id: "c", name: "web", startedAtMs: 0 },
    pod: { spec: { containers: [{ name: "web", ...spec }] }, status },
    nowMs: seconds * 1000,
    isWatched: true,
    ...state,
  } as unknown as StartObservation;
  expect(startEndOf(observation)).toEqual({ atMs: atSeconds * 1000, isFinal });
});

test("a socket table is read only if the number of its sockets has changed", () => {
  const files: Record<string, string> = { sockstat: "TCP: inuse 1 orphan 0", sockstat6: "TCP6: inuse 0" };
  const names: string[] = [];
  const read = (path: string) => {
    names.push(path.replace("/proc/1/net/", ""));
    return files[names.at(-1) ?? ""];
  };
  const watch = new PortWatch();
  const check = () => watch.look({ read, directories: () => [] }, 1, 0).listenedMs !== undefined;
  expect([check(), check()]).toEqual([false, false]);
  Object.assign(files, { sockstat6: "TCP6: inuse 1", tcp6: sockets.open });
  expect([check(), names.filter((name) => name.startsWith("tcp"))]).toEqual([true, ["tcp", "tcp6"]]);
});

test("a backlog ends when the app takes a connection, even if others still wait", () => {
  const watch = new PortWatch();
  const hasBacklog = (count: number) => {
    const read = (path: string) => (path.endsWith("/tcp") ? sockets.queued.replace(/1 $/, `${count} `) : "");
    return watch.look({ read, directories: () => [] }, 1, 0).hasBacklog();
  };
  expect([1, 1, 5, 4].map(hasBacklog)).toEqual([true, true, true, false]);
});
