import { expect, test } from "bun:test";
import { chooseHttpPort } from "./expose_host.ts";

test("chooseHttpPort returns the port for an Ingress, and throws if the choice is ambiguous or invalid", () => {
  const database = { port: 5432 };
  const web = { port: 8080 };
  const pick = (ports: Parameters<typeof chooseHttpPort>[1], wanted?: number) =>
    chooseHttpPort("Service web", ports, wanted);
  expect(pick([{ port: 53, protocol: "UDP" }, web])).toBe(8080);
  expect(pick([database, { port: 80 }])).toBe(80);
  expect(pick([{ port: 80 }, { ...web, name: "http" }])).toBe(8080);
  expect(pick([database, web], 8080)).toBe(8080);
  expect(() => pick([database, web])).toThrow(
    "Service web has several ports (5432, 8080): choose the HTTP port with --port",
  );
  expect(() => pick([database, web], 80)).toThrow("Service web has no TCP port 80: set --port to one of 5432, 8080");
  expect(() => pick([])).toThrow("has no TCP port");
});
