import { expect, test } from "bun:test";
import type { HttpListener } from "../../env/http.ts";
import type { Log } from "../../env/log.ts";
import { simulate } from "../../sim/simulation.ts";
import { Lifecycle } from "../lifecycle.ts";
import { listenWhenFree } from "./optional_port.ts";

test("a port that is in use is reported once, and opened when it becomes free", () =>
  simulate(1, async ({ clock }) => {
    const lines: string[] = [];
    const record = (message: string) => void lines.push(message);
    const log: Log = { debug: record, info: record, warn: record, error: record, with: () => log };
    const listener: HttpListener = { port: 80, replaceCertificate() {}, close: async () => record("closed") };
    let attempts = 0;
    const http = { listen: () => (++attempts < 3 ? Promise.reject(new Error("in use")) : Promise.resolve(listener)) };
    const respond = async () => new Response();
    const port = {
      flag: "--port",
      purpose: "tea",
      address: "0.0.0.0",
      port: 80,
      handler: { fetch: respond, upgrade: respond },
    };
    const lifecycle = new Lifecycle({ clock, log });
    await clock.complete(listenWhenFree(port, { http, clock, log }, lifecycle), 90_000);
    await lifecycle.stop();
    expect(lines).toEqual([expect.stringMatching(/^cannot serve tea.*--port$/), "serving tea", "closed"]);
  }));
