import { expect, test } from "bun:test";
import { anyObject } from "../../../client/rest/object.ts";
import { placesOf, withPassword } from "./objects.ts";

function objects(word: string, inWorkload = word) {
  const exec = { command: ["mariadb", "-u", "app", `-p${inWorkload}`] };
  const container = {
    name: "app",
    command: ["sh", "-c", `login --user 'app' --with '${inWorkload}'`],
    args: ["--name", "app", "--key", inWorkload],
    env: [
      { name: "AUTH", value: inWorkload },
      { name: "USER", value: "app" },
    ],
    startupProbe: { exec },
    lifecycle: { preStop: { exec } },
  };
  const template = { spec: { initContainers: [container], containers: [container] } };
  return [
    { kind: "Deployment", spec: { template } },
    { kind: "CronJob", spec: { jobTemplate: { spec: { template } } } },
    { kind: "Secret", data: { CHECK: btoa(`mariadb -uapp -p${word} app`) } },
  ].map(anyObject);
}

test.each(["app", "sixteen-characters"])("the password %s is replaced wherever the variable was found", (old) => {
  const entry = { variable: "WORD", accounts: [], passwords: [old], ...placesOf(objects("marker"), "marker") };
  expect(objects(old).map((one) => withPassword(one, entry, "a$(b)"))).toEqual(objects("a$(b)", "a$$(b)"));
});
