import { expect, test } from "bun:test";
import { httpPort } from "./expose_host.ts";

test("a host leads to the only TCP port, to that of HTTP, or to the one that is named; else nothing is guessed", () => {
  const [database, web] = [{ port: 5432 }, { port: 8080 }];
  const of = (ports: Parameters<typeof httpPort>[1], wanted?: number) => httpPort("Service web", ports, wanted);
  expect(of([{ port: 53, protocol: "UDP" }, web])).toBe(8080);
  expect(of([database, { port: 80 }])).toBe(80);
  expect(of([{ port: 80 }, { ...web, name: "http" }])).toBe(8080);
  expect(of([database, web], 8080)).toBe(8080);
  expect(() => of([database, web])).toThrow(
    "Service web has several ports (5432, 8080): choose the HTTP port with --port",
  );
  expect(() => of([database, web], 80)).toThrow("Service web has no TCP port 80: set --port to one of 5432, 8080");
  expect(() => of([])).toThrow("has no TCP port");
});
