import { expect, test } from "bun:test";
import { noteOf } from "./note.ts";
import { either, onlyCli, settingName, worded } from "./wording.ts";

test("a message names a flag or a field, and a user's text stays as it is", () => {
  const message = worded`${settingName("--volume")} ${"--host"} is invalid${worded`${onlyCli(". See --help")}`}`;
  expect([`${message}`, message.consoleText]).toEqual([
    "--volume --host is invalid. See --help",
    "the volume --host is invalid",
  ]);
});

test("a note's wording is not among the values that identify it", () => {
  expect(noteOf`NoVolume: ${"web"} needs ${either("--volume", "a volume")}`).toEqual({
    type: "note",
    code: "NoVolume",
    text: "web needs --volume",
    consoleText: "web needs a volume",
    values: ["web"],
  });
});
