import { describe, expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const settings = {
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { name: "settings", namespace: "default", managedFields: [{ manager: "x" }] },
  data: { colour: "blue", size: "1" },
};
const respond: Responder = ({ method }) => {
  if (method === "GET" || method === "PATCH") return settings;
  return undefined;
};

describe("edit", () => {
  test("sends a patch with only the changed fields", async () => {
    let editorInput = "";
    const { out, requests } = await wherry(["edit", "cm", "settings"], {
      respond,
      edit: (text) => {
        editorInput = text;
        return text.replace("colour: blue", "colour: red").replace(/ {2}size: .*\n/, "");
      },
    });
    expect(out).toBe("configmap/settings edited\n");
    expect(editorInput).toStartWith("# Please edit the object below.");
    expect(editorInput).not.toContain("managedFields");
    expect(requests[1]).toMatchObject({ method: "PATCH", body: { data: { colour: "red", size: null } } });
  });

  test("an unchanged or empty file cancels the edit", async () => {
    const unchanged = await wherry(["edit", "cm/settings"], { respond });
    expect(unchanged).toMatchObject({ code: 0, err: "Edit cancelled, no changes made.\n" });
    const empty = await wherry(["edit", "cm/settings"], { respond, edit: () => "# nothing\n" });
    expect(empty).toMatchObject({ code: 0, err: "Edit cancelled, saved file was empty.\n" });
    expect([...unchanged.requests, ...empty.requests].some(({ method }) => method === "PATCH")).toBe(false);
  });

  test("reopens the editor with the error after a syntax error or a rejected patch", async () => {
    const rejection = {
      kind: "Status",
      status: "Failure",
      reason: "Invalid",
      code: 422,
      details: { kind: "ConfigMap", name: "settings", causes: [{ field: "data.colour", message: "no such colour" }] },
    };
    const editorInputs: string[] = [];
    const { code, err } = await wherry(["edit", "cm/settings"], {
      respond: ({ method }) => (method === "PATCH" ? Response.json(rejection, { status: 422 }) : settings),
      edit: (text) => {
        editorInputs.push(text);
        if (editorInputs.length === 1) return "kind: {\n";
        return editorInputs.length === 2 ? text.replace("kind: {", JSON.stringify({ ...settings, data: {} })) : text;
      },
    });
    expect(editorInputs[1]).toContain("# The edited file had a syntax error: ");
    expect(editorInputs[2]).toContain('# configmaps "settings" was not valid:\n# * data.colour: no such colour\n');
    expect(code).toBe(1);
    expect(err).toEndWith(
      'A copy of your changes has been stored to "/tmp/edited.yaml"\nerror: Edit cancelled, no valid changes were saved.\n',
    );
  });

  test("rejects a change of name", async () => {
    const { code, err, requests } = await wherry(["edit", "cm/settings"], {
      respond,
      edit: (text) => text.replace("name: settings", "name: other"),
    });
    expect({ code, requestCount: requests.length }).toEqual({ code: 1, requestCount: 1 });
    expect(err).toContain("At least one of apiVersion, kind and name was changed");
  });
});
