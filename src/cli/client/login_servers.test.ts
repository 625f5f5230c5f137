import { expect, test } from "bun:test";
import { parse } from "yaml";
import { sleep } from "../../env/clock.ts";
import type { HttpClient } from "../../env/http.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { simulate } from "../../sim/simulation.ts";
import { ownerTokenPrefix } from "../../wherry_api/access/names.ts";
import { resolveReachableAccess } from "./login_servers.ts";

const path = "/config";
const caData = btoa("-----BEGIN CERTIFICATE-----");
type Behaviour = "up" | "hangs" | "refuses" | "starts" | "revoked" | "renamed";

interface Laptop {
  /** Runs a command while the hosts behave so. Any other host refuses connections. */
  run(hosts: Record<string, Behaviour>, server?: string): Promise<{ server: string; ms: number; asked: string[] }>;
  addresses: string[];
  warnings: string[];
}

const withLaptop = (token: string, body: (laptop: Laptop) => Promise<void>) =>
  simulate(1, async ({ clock, random }) => {
    let text = JSON.stringify({
      "current-context": "home",
      contexts: [{ name: "home", context: { cluster: "home", user: "home" } }],
      clusters: [{ name: "home", cluster: { server: "https://first:6443", "certificate-authority-data": caData } }],
      users: [{ name: "home", user: { token } }],
    });
    const disk = Object.assign(new SimulatedDisk({ clock, random }), {
      readFile: async () => Buffer.from(text),
      writeFileAtomic: async (_: string, bytes: Uint8Array) => {
        text = Buffer.from(bytes).toString();
      },
    });
    const laptop: Laptop = {
      addresses: ["192.0.2.1:6443", "192.0.2.2:6443", "box:6443"],
      warnings: [],
      async run(hosts, server) {
        const asked: string[] = [];
        const fetch: HttpClient["fetch"] = async (url, { tls, signal } = {}) => {
          const { hostname } = new URL(url);
          asked.push(hostname);
          expect(tls?.caPem).toBeDefined();
          const given = hosts[hostname] ?? "refuses";
          const withOtherName = tls?.serverName === "kubernetes" ? "up" : "refuses";
          const behaviour = given === "renamed" ? withOtherName : given;
          if (behaviour === "hangs") await sleep(clock, 120_000, signal ?? undefined);
          if (behaviour === "hangs" || behaviour === "refuses") throw new Error("no connection");
          if (behaviour !== "up") return Response.json({}, { status: behaviour === "starts" ? 503 : 401 });
          return Response.json({ addresses: laptop.addresses });
        };
        const source = { path, content: parse(text), overrides: { server }, readText: async () => "" };
        const startMs = clock.monotonicMs();
        const warn = (warning: string) => void laptop.warnings.push(warning);
        const resolving = resolveReachableAccess({ clock, disk, httpClient: { fetch } }, source, warn);
        const access = await clock.complete(resolving, 200_000);
        return { server: new URL(access.server).hostname, ms: clock.monotonicMs() - startMs, asked };
      },
    };
    await body(laptop);
  });

const login = `${ownerTokenPrefix}key.secret`;

test.each<Behaviour>(["hangs", "refuses", "starts"])("a login leaves a server that %s, and stays away", (behaviour) =>
  withLaptop(login, async (laptop) => {
    expect(await laptop.run({ first: "up", "192.0.2.2": "up" })).toEqual({ server: "first", ms: 0, asked: ["first"] });
    const hosts = { first: behaviour, "192.0.2.1": behaviour, "192.0.2.2": "up" } as const;
    const moved = await laptop.run(hosts);
    expect(moved.server).toBe("192.0.2.2");
    expect(moved.ms).toBeLessThanOrEqual(1000);
    expect(await laptop.run(hosts)).toEqual({ server: "192.0.2.2", ms: 0, asked: ["192.0.2.2"] });
    expect(laptop.warnings).toEqual([
      "https://first:6443 does not answer, so this login now uses https://192.0.2.2:6443",
    ]);
  }),
);

test("a login finds a new address by name, learns later servers, and keeps its own first address", () =>
  withLaptop(login, async (laptop) => {
    await laptop.run({ first: "up" });
    laptop.addresses = ["192.0.2.9:6443", "box:6443"];
    expect((await laptop.run({ box: "up" })).server).toBe("box");
    expect((await laptop.run({ "192.0.2.9": "up", "192.0.2.2": "up" })).server).toBe("192.0.2.9");
    expect((await laptop.run({ first: "up" })).server).toBe("first");
  }));

test("a login keeps its server and its list if nothing answers, or if it is refused", () =>
  withLaptop(login, async (laptop) => {
    await laptop.run({ first: "up" });
    expect(await laptop.run({ first: "hangs" })).toMatchObject({ server: "first", ms: 10_000 });
    expect((await laptop.run({ first: "revoked", box: "up" })).server).toBe("first");
    expect((await laptop.run({ box: "revoked" })).server).toBe("first");
    expect((await laptop.run({ box: "up" })).server).toBe("box");
  }));

test("a login keeps an address that its server's certificate no longer names", () =>
  withLaptop(login, async (laptop) => {
    expect(await laptop.run({ first: "renamed" })).toMatchObject({ server: "first", asked: ["first", "first"] });
    expect(await laptop.run({ first: "renamed" })).toMatchObject({ server: "first", asked: ["first"] });
    expect(laptop.warnings).toEqual([]);
  }));

test("--server, and a token that is no login, cause no search", async () => {
  await withLaptop(login, async (laptop) => expect((await laptop.run({}, "https://other:6443")).asked).toEqual([]));
  await withLaptop("admin-token", async (laptop) => expect((await laptop.run({})).asked).toEqual([]));
});
