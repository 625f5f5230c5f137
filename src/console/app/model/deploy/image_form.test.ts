import { expect, test } from "bun:test";
import { imageAppFiles } from "../../../../wherry_api/deploy/image_app.ts";
import { parseVariables } from "../source_form.ts";
import { emptyImageForm, imageFormErrors, requestOfImageForm } from "./image_form.ts";

const image = "ghcr.io/acme/My_Shop:1.2";

test("an image alone is an app that is named after it", () => {
  const form = { ...emptyImageForm, image: ` ${image} ` };
  expect(imageFormErrors(form)).toEqual({});
  expect(requestOfImageForm(form)).toEqual({ ...imageAppFiles(image), name: "my-shop", variables: {} });
});

test("the fields become the settings of a Dockerfile app, and values stay as they were typed", () => {
  const fields = { host: "https://shop.test/", port: "81", tls: "internal", databases: "postgres", mountPath: "/srv" };
  const environment = '# note\r\nexport A="x y"\nB=$(A)=$$';
  expect(requestOfImageForm({ ...emptyImageForm, ...fields, image, name: "shop", environment })).toEqual({
    ...imageAppFiles(image),
    name: "shop",
    host: "shop.test",
    port: 81,
    tls: "internal",
    databases: { postgres: "" },
    volumes: { "/srv": "data" },
    variables: { A: "x y", B: "$(A)=$$" },
  });
});

test.each([
  ["image", "https://hub.test/nginx"],
  ["image", "nginx\nRUN id"],
  ["name", "My Shop"],
  ["port", "65536"],
  ["mountPath", "data:/data"],
  ["environment", "A=1\nB"],
])("an invalid %s is reported at its field", (field, value) => {
  expect(Object.keys(imageFormErrors({ ...emptyImageForm, image, [field]: value }))).toEqual([field]);
});

test("the forms for an image and for a Git source read variables alike", () => {
  const environment = "NOTE=hi # comment\nQUOTED='a # b' # c\nCOLOUR=#fff";
  const expected = { NOTE: "hi", QUOTED: "a # b", COLOUR: "#fff" };
  expect(requestOfImageForm({ ...emptyImageForm, image: "x", environment }).variables).toEqual(expected);
  expect(parseVariables(environment)).toEqual(expected);
});
