import { expect, test } from "bun:test";
import { fileVariablesOf, withFileVariables } from "./file_variables.ts";

const text = `services:
  web:
    environment:
      MODE: 010 # stays
      PRICE: "5$$"
      TOKEN: $TOKEN
      PASSED:
      TEXT: |
        two
        lines
  db:
    environment: [A=1=2, PASSED, "B=x"]
`;
const request = {
  files: [
    { path: "compose.yaml", text },
    { path: "compose.dev.yaml", text },
  ],
};

test("only the literal values of the deployed files are listed, as they are written", () => {
  expect(fileVariablesOf(request).map(({ service, name, value }) => `${service} ${name} ${value}`)).toEqual([
    "web MODE 010",
    "web PRICE 5$",
    "db A 1=2",
    "db B x",
  ]);
  expect(fileVariablesOf({ files: [{ path: "compose.yaml", text: "services: [" }] })).toEqual([]);
});

test("new values stay text, and the rest of the file is kept", () => {
  const value = '$HOME", x: [\n#';
  const { files } = withFileVariables(request, new Map(fileVariablesOf(request).map(({ key }) => [key, value])));
  expect(fileVariablesOf({ files }).map((one) => one.value)).toEqual([value, value, value, value]);
  expect(files[0]?.text).toMatch(/" # stays\n.*TOKEN: \$TOKEN\n.*, PASSED, /s);
  expect(files[1]?.text).toBe(text);
});

test("an edit of a variable that has left the file is rejected", () => {
  expect(() => withFileVariables(request, new Map([["gone", "1"]]))).toThrow("Another deploy has changed");
});
