import { expect, test } from "bun:test";
import { emptyImageForm, imageFormErrors, objectsFromImageForm } from "./image_form.ts";

test("an app with a volume uses the Recreate strategy, and passwords in its environment go into a Secret", () => {
  const environment = "# comment\r\nDB_PASSWORD='a b'\r\nURL=postgres://u:p@db/x\nGREETING=$(HOME)\n";
  const form = { ...emptyImageForm, image: "ghcr.io/acme/my_shop:1", environment, mountPath: "/data" };
  expect(imageFormErrors(form)).toEqual({});
  const env = [{ name: "DB_PASSWORD", valueFrom: {} }, { name: "URL", valueFrom: {} }, { value: "$$(HOME)" }];
  expect(objectsFromImageForm(form)).toMatchObject([
    { kind: "Secret", stringData: { DB_PASSWORD: "a b", URL: "postgres://u:p@db/x" } },
    { kind: "PersistentVolumeClaim", metadata: { name: "my-shop-data" } },
    { kind: "Deployment", spec: { strategy: { type: "Recreate" }, template: { spec: { containers: [{ env }] } } } },
  ]);
});

test("each invalid field has its own error", () => {
  const form = { image: "nginx", name: "My App", domain: "https://a.test", environment: "A=1\nB", mountPath: "data" };
  const errors = imageFormErrors({ ...emptyImageForm, ...form, sizeGi: "1.5" });
  expect(Object.keys(errors)).toEqual(["name", "port", "domain", "environment", "mountPath", "sizeGi"]);
  expect(errors.environment).toStartWith("Line 2 ");
});
