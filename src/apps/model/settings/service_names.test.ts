import { expect, test } from "bun:test";
import { readProject } from "../../compose/project/project.ts";
import { mergeSettings } from "./schema.ts";
import { withDeclaredServices } from "./service_names.ts";

test("every setting that names a service may spell it as the status does", async () => {
  const text = "name: shop\nservices: { Mail_Worker: { image: a } }";
  const project = await readProject([{ path: "/shop/compose.yaml", text }], {
    environment: {},
    profiles: [],
    envFiles: [],
    files: { readText: async () => undefined },
  });
  const settingsFor = (service: string) => ({
    host: `${service}:80=a.test`,
    domains: { "b.test": service, "c.test": "", "d.test": ":81" },
    scale: { [service]: "2", unknown: "1" },
    updateOrder: { [service]: "stop-first", "*": "start-first" },
    schedules: { [`${service}/tidy`]: "@daily a", "mail-worker": "@daily a" },
  });
  for (const spelling of ["mail-worker", "Mail_Worker"])
    expect(withDeclaredServices(settingsFor(spelling), project)).toEqual(settingsFor("Mail_Worker"));
});

test.each([
  ["mail-worker", "mail_worker"],
  ["mail_worker", "mail-worker"],
])("an entry for %s is replaced and removed as %s", (stored, given) => {
  const entries = <T>(service: string, value: T) => ({
    scale: { [service]: value },
    updateOrder: { [service]: value },
    schedules: { [`${service}/tidy`]: value },
  });
  expect(mergeSettings(entries(stored, "1"), entries(given, "2"), "compose")).toEqual(entries(given, "2"));
  expect(mergeSettings(entries(stored, "1"), entries(given, null), "compose")).toEqual({});
});
